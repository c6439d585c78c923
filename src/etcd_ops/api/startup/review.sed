# Reads an alias or a function, and prints the lines that may bypass the guarded clients. The
# caller appends the search for the variables that names.sed has found.

# The first line of a function in fish quotes its alias.
/^function .* --(wraps|description)/d

# A client that is run by its path, or through another command.
/(\/|\\|microk8s[.]|commands\[)(kubectl|helm|k9s|oc)([^-[:alnum:]_./]|$)/p
/(sudo|doas|command|env|exec)[[:space:]]([^;|&]* )?(kubectl|helm|k9s|oc)([^-[:alnum:]_./]|$)/p
/(microk8s|minikube|k0s|k3s|ssh|which) ([^;|&]* )?(kubectl|helm|k9s|oc)([^-[:alnum:]_./]|$)/p

# A plain call of a client is guarded, whatever its variables and flags are.
s/(^'?|[;|&({])[[:space:]]*([[:alnum:]_]+=[^ ;|&(]* +)*(kubectl|helm|k9s|oc) [^;|&(`]*/\1/g

# Any other command must not name a cluster.
/--kube(config|-context|-apiserver)/p
/(^|[^[:alnum:]_{])(KUBECONFIG|HELM_KUBEAPISERVER)=/p
/(set|env)( +-[-[:alpha:]]+)* +(KUBECONFIG|HELM_KUBEAPISERVER)/p
/(kubectl|k9s|[^[:alnum:]]oc) ([^;|&]* )?(-s|--server)/p

# A command in a variable may be a client, or sudo.
/(^'?|[;|&(])[[:space:]]*"?[$][^ ]+ ([^;|&]* )?--(context|cluster|server)([= ]|$)/p
/(^'?|[;|&(])[[:space:]]*"?[$][^ ]+ +(kubectl|helm|k9s|oc)( |'|$)/p
