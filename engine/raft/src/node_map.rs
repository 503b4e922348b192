//! A small map keyed by node id. It uses a vector, because these maps are iterated on the hot path,
//! where a tree is slow.

use alloc::vec::Vec;
use quorate_types::NodeId;

/// A map from node ids to values, stored as a vector sorted by id.
#[derive(Clone, Debug)]
pub(crate) struct NodeMap<V>(Vec<(NodeId, V)>);

impl<V> NodeMap<V> {
    pub(crate) fn new() -> Self {
        Self(Vec::new())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn get(&self, id: &NodeId) -> Option<&V> {
        self.0.iter().find(|one| one.0 == *id).map(|one| &one.1)
    }

    pub(crate) fn get_mut(&mut self, id: &NodeId) -> Option<&mut V> {
        self.0
            .iter_mut()
            .find(|one| one.0 == *id)
            .map(|one| &mut one.1)
    }

    pub(crate) fn get_or_insert(&mut self, id: NodeId, value: V) -> &mut V {
        let at = self.keys().take_while(|other| **other < id).count();
        if self.0.get(at).is_none_or(|one| one.0 != id) {
            self.0.insert(at, (id, value));
        }
        &mut self.0[at].1
    }

    pub(crate) fn contains_key(&self, id: &NodeId) -> bool {
        self.get(id).is_some()
    }

    pub(crate) fn insert(&mut self, id: NodeId, value: V) {
        self.remove(&id);
        self.get_or_insert(id, value);
    }

    pub(crate) fn remove(&mut self, id: &NodeId) -> Option<V> {
        let at = self.keys().position(|other| other == id)?;
        Some(self.0.remove(at).1)
    }

    pub(crate) fn retain(&mut self, mut stays: impl FnMut(&NodeId, &V) -> bool) {
        self.0.retain(|one| stays(&one.0, &one.1));
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&NodeId, &V)> + Clone {
        self.0.iter().map(|one| (&one.0, &one.1))
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (&NodeId, &mut V)> {
        self.0.iter_mut().map(|one| (&one.0, &mut one.1))
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &NodeId> {
        self.0.iter().map(|one| &one.0)
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &V> + Clone {
        self.0.iter().map(|one| &one.1)
    }

    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.0.iter_mut().map(|one| &mut one.1)
    }
}

impl<V> FromIterator<(NodeId, V)> for NodeMap<V> {
    fn from_iter<I: IntoIterator<Item = (NodeId, V)>>(entries: I) -> Self {
        let mut map = Self::new();
        for (id, value) in entries {
            map.get_or_insert(id, value);
        }
        map
    }
}
