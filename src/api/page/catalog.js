// SPDX-License-Identifier: Apache-2.0
// Sharded tables and collections, and which node holds which shard.
import {get, poll, session} from './api.js';
import {button, h, table} from './dom.js';
import {badge, count} from './format.js';

const PAGE_ENTRIES = 10;
const REFRESH_MS = 5000;

const read = async (...path) => (await get(path.map(encodeURIComponent).join('/'))).result;

const entry = (name, state, details, nodes) => h('section.card',
  h('div.heading', h('h2', name, ' ', state && badge(state)), h('small', details.filter(Boolean).join(' · '))),
  table(['Node', 'Shards'], nodes.map(node => [h('div', node.name, h('small', node.url)), h('div.chips', node.shards)])));

async function tableEntry({name}) {
  const info = await read('tables', name);
  const nodes = info.nodes.map(node => ({
    name: [node.name, node.leaving && ' (leaving)', node.coming && ' (joining)', node.front && ' (router)',
      node.down && [' ', badge('dead', 'Down')]],
    url: node.url,
    shards: info.shards.filter(shard => shard.holders.includes(node.name)).map(({shard}) => badge('', shard)),
  }));
  const details = [info.engine, `${count(info.shards.length)} shards`, `replication factor ${info.rf}`,
    info.operation && `${info.what} under way`];
  return entry(name, info.state, details, nodes);
}

function replicaChip({shard_id: id, shard_key: key, state}) {
  return badge(state, [id, key != null && ` · ${key}`, state !== 'Active' && ` (${state})`]);
}

async function collectionEntry({name}) {
  const info = await read('collections', name, 'cluster');
  const replicas = [...info.local_shards.map(shard => ({...shard, peer_id: info.peer_id})), ...info.remote_shards];
  const nodes = [...new Set(replicas.map(replica => replica.peer_id))].map(peer => ({
    name: `Peer ${peer}${peer === info.peer_id ? ' (this one)' : ''}`,
    shards: replicas.filter(replica => replica.peer_id === peer).map(replicaChip),
  }));
  const moves = info.shard_transfers.map(move => `shard ${move.shard_id} is moving from ${move.from} to ${move.to}`);
  return entry(name, null, [`${count(info.shard_count)} shards`, ...moves], nodes);
}

const catalogView = (heading, key, readEntry) => ({signal}) => {
  const list = h('div');
  let offset = 0;
  function turn(pages) {
    offset += pages * PAGE_ENTRIES;
    refresh();
  }
  const refresh = poll(list, REFRESH_MS, signal, async () => {
    if (!session.catalog) return h('p.card.empty', 'This daemon runs without a catalog.');
    const all = (await read(key))[key];
    return [
      all.length === 0 && h('p.card.empty', `No ${key} yet.`),
      await Promise.all(all.slice(offset, offset + PAGE_ENTRIES).map(readEntry)),
      h('div.buttons',
        offset > 0 && button('Previous', () => turn(-1)),
        offset + PAGE_ENTRIES < all.length && button('Next', () => turn(1))),
    ];
  });
  return [h('div.heading', h('h1', heading)), list];
};

export const tablesView = catalogView('Tables', 'tables', tableEntry);
export const collectionsView = catalogView('Collections', 'collections', collectionEntry);
