//! A bounded number of places that clients share. A single client with many connections or streams cannot take all of
//! them.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::limits::PLACES_OF_ONE_PERCENT;

/// Places and their holders.
#[derive(Debug)]
pub(crate) struct Places {
    most: usize,
    taken: Mutex<Taken>,
}

#[derive(Debug, Default)]
struct Taken {
    all: usize,
    of: HashMap<String, usize>,
}

/// One or more places, held until they are dropped.
#[derive(Debug)]
pub(crate) struct Place {
    places: Arc<Places>,
    who: Option<String>,
    count: usize,
}

impl Places {
    pub(crate) fn new(most: usize) -> Arc<Self> {
        Arc::new(Self { most, taken: Mutex::default() })
    }

    /// Takes a place if one is free for this client. Clients without a name have no individual limit.
    pub(crate) fn take(self: &Arc<Self>, who: Option<&str>) -> Option<Place> {
        self.take_many(who, 1)
    }

    /// Takes several places, such as one for each byte. While all places are free, any number is accepted.
    pub(crate) fn take_many(self: &Arc<Self>, who: Option<&str>, count: usize) -> Option<Place> {
        let mut taken = self.taken.lock();
        let own = who.and_then(|who| taken.of.get(who)).copied().unwrap_or(0);
        let has_share = who.is_some() && own as u64 * 100 >= self.most as u64 * PLACES_OF_ONE_PERCENT as u64;
        if has_share || taken.all + count > self.most.max(count) {
            return None;
        }
        taken.all += count;
        who.map(|who| taken.of.insert(who.to_owned(), own + count));
        Some(Place { places: Arc::clone(self), who: who.map(str::to_owned), count })
    }

    /// Takes a place for a caller from this address.
    pub(crate) fn take_from(self: &Arc<Self>, address: IpAddr) -> Option<Place> {
        self.take(name_of(address).as_deref())
    }
}

/// Returns the name of a caller at this address. Programs on this machine share one address, so they have none.
pub(crate) fn name_of(address: IpAddr) -> Option<String> {
    (!address.to_canonical().is_loopback()).then(|| address.to_canonical().to_string())
}

impl Place {
    pub(crate) fn holder(&self) -> Option<&str> {
        self.who.as_deref()
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut taken = self.places.taken.lock();
        taken.all -= self.count;
        let Some(who) = &self.who else { return };
        match taken.of.get_mut(who) {
            Some(own) if *own > self.count => *own -= self.count,
            _ => drop(taken.of.remove(who)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_leaves_room_for_the_others() {
        let places = Places::new(8);
        let greedy: Vec<_> = std::iter::from_fn(|| places.take(Some("a"))).collect();
        assert_eq!(greedy.len(), 6);
        let others: Vec<_> = std::iter::from_fn(|| places.take(Some("b"))).collect();
        assert_eq!((others.len(), places.take(None).is_some()), (2, false));
        drop(greedy);
        assert_eq!(std::iter::from_fn(|| places.take(None)).map(std::mem::forget).count(), 6);
        drop(others);
        assert!(places.taken.lock().of.is_empty());
    }

    #[test]
    fn loopback_has_no_share_limit() {
        let places = Places::new(8);
        let taken = |address: &str| {
            let all: Vec<_> = std::iter::from_fn(|| places.take_from(address.parse().unwrap())).collect();
            all.len()
        };
        assert_eq!(taken("::ffff:10.0.0.1"), 6);
        assert_eq!(taken("127.0.0.1"), 8);
    }
}
