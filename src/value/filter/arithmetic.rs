//! Arithmetic in which a whole result is an integer. For jaq, `6 / 2` is `3.0`, which Go cannot decode
//! into an `int`.

use jaq_core::ops::Math;
use jaq_json::{Error, Num, Val, ValR};
use jaq_std::ValT as _;

/// The number from which a float cannot hold every integer: 2^53.
const MAX_EXACT: f64 = (1u64 << 53) as f64;

/// Returns true if `value` is a computed float that is too large to have all its digits.
pub fn is_inexact(value: &Val) -> bool {
    matches!(value, Val::Num(Num::Float(number)) if number.abs() >= MAX_EXACT)
}

/// Returns `value` as an integer, if it is a whole number that a float holds exactly.
pub fn whole(value: Val) -> Val {
    let Val::Num(Num::Float(_) | Num::Dec(_)) = value else {
        return value;
    };
    match value.as_f64() {
        Some(number) if number.fract() == 0.0 && number.abs() < MAX_EXACT => {
            Val::Num(Num::from_integral(number as i64))
        }
        Some(number) if number.abs() < MAX_EXACT => number.into(),
        _ => value,
    }
}

/// Applies an operator. Integers of any size stay exact.
pub fn calculate(op: Math, left: Val, right: Val) -> ValR {
    if !matches!((&left, &right), (Val::Num(_), _) | (_, Val::Num(_))) {
        return op.run(left, right);
    }
    let (mut left, mut right) = (whole(left), whole(right));
    if op == Math::Rem {
        (left, right) = (truncated(left), truncated(right));
    }
    match (op, integer(&left), integer(&right)) {
        (Math::Div | Math::Rem, _, Some(0)) => Err(Error::math(left, op, right)),
        (Math::Div, Some(dividend), Some(divisor)) => Ok(quotient(dividend, divisor)),
        _ => op.run(left, right).map(whole),
    }
}

fn truncated(value: Val) -> Val {
    match value {
        Val::Num(Num::Float(number)) => whole(number.trunc().into()),
        other => other,
    }
}

fn integer(value: &Val) -> Option<i128> {
    match value {
        Val::Num(Num::Int(number)) => Some(*number as i128),
        // Without the lowest number, no division overflows.
        Val::Num(Num::BigInt(number)) => {
            i128::try_from(&**number).ok().filter(|&it| it > i128::MIN)
        }
        _ => None,
    }
}

/// Divides two integers. A quotient with a remainder is a float.
///
/// The float stays between the two nearest integers, so that `floor` gives the exact one. A plain
/// division would round 1700000000999999999 nanoseconds up to the next second.
fn quotient(dividend: i128, divisor: i128) -> Val {
    if dividend % divisor == 0 {
        return Val::Num(Num::from_integral(dividend / divisor));
    }
    let is_negative = (dividend < 0) != (divisor < 0);
    let floor = (dividend / divisor - i128::from(is_negative)) as f64;
    let (lowest, highest) = (floor.next_up(), (floor + 1.0).next_down());
    let rounded = dividend as f64 / divisor as f64;
    // From 2^52 on, no float lies between two integers.
    if lowest <= highest { rounded.clamp(lowest, highest).into() } else { floor.into() }
}
