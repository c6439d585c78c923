# The edits in the journal and in the export, which have `--names times`. The last time has the wrong unit.
rm events/2025-01-01T00:00:00Z%
printf changed >events/2025-01-02T00:00:00Z%
printf new >events/2025-01-03T00:00:00Z%
printf wrong >events/2025-01-04T00:00:00.000Z%
