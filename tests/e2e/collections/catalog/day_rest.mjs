// SPDX-License-Identifier: Apache-2.0
// What an application calls in a day, through Qdrant's REST client: node day_rest.mjs URL TOKEN
import assert from 'node:assert/strict';
import { QdrantClient } from '@qdrant/js-client-rest';

const [url, apiKey] = process.argv.slice(2);
const client = new QdrantClient({ url, apiKey });
const c = 'day';
const points = [1];
const get = async (more) => (await client.retrieve(c, { ids: points, with_vector: true, ...more }))[0];
const hasPayload = async (payload, more) => assert.deepEqual((await get(more)).payload, payload);
const refused = (call, status, text) => assert.rejects(call, (e) => e.status === status && text.test(e.data.status.error));

const vectors = { text: { size: 2, distance: 'Dot' }, image: { size: 3, distance: 'Dot' } };
await client.createCollection(c, { vectors, sparse_vectors: { words: {} }, sharding_method: 'custom' });
await client.createShardKey(c, { shard_key: 'eu' });
await client.createPayloadIndex(c, { field_name: 'city', field_schema: 'keyword' });
await client.createPayloadIndex(c, { field_name: 'a.b', field_schema: { type: 'integer', range: true } });
await client.deletePayloadIndex(c, 'a.b');
await refused(client.createPayloadIndex(c, { field_name: 'x', field_schema: 'colour' }), 400, /field_schema/);
assert.deepEqual((await client.getCollection(c)).payload_schema, { city: { data_type: 'keyword', points: 0 } });

const eu = { points, shard_key: 'eu' };
const words = { indices: [3], values: [0.5] };
await client.upsert(c, { ...eu, points: [{ id: 1, vector: { text: [1, 2], words }, payload: { a: 1, b: 2 } }] });
await client.setPayload(c, { ...eu, payload: { b: null, c: 3 } });
await client.setPayload(c, { ...eu, payload: { x: 1, y: 2 }, key: 'deep.er' });
await client.deletePayload(c, { ...eu, keys: ['a', 'deep.er.x', 'not.there'] });
await hasPayload({ b: null, c: 3, deep: { er: { y: 2 } } });
await client.overwritePayload(c, { ...eu, payload: { list: [{ a: 1 }, { a: 2 }], tags: ['x'] } });
await client.setPayload(c, { ...eu, payload: { b: 1, c: 1 }, key: 'list[]' });
await client.setPayload(c, { ...eu, payload: { b: 2 }, key: 'list[1]' });
await client.setPayload(c, { ...eu, payload: { d: 1 }, key: '"x.y"' });
await client.deletePayload(c, { ...eu, keys: ['list[].c', 'list[0].a', 'list[7].b', 'tags[]'] });
await hasPayload({ list: [{ b: 1 }, { a: 2, b: 2 }], tags: [], 'x.y': { d: 1 } });
await hasPayload({ list: [{}, { a: 2 }], 'x.y': { d: 1 } }, { with_payload: ['list[].a', 'x.y'] });
await hasPayload({ list: [{}, { a: 2 }], tags: [] }, { with_payload: { exclude: ['list[].b', '"x.y"'] } });
for (const key of ['', 'a.', 'a[', 'a[-1]', '[0]', '"a', 'a[]b', `a${'[]'.repeat(16)}`]) {
    await refused(client.setPayload(c, { ...eu, payload: {}, key }), 400, /payload key/);
}
await refused(client.setPayload(c, { ...eu, payload: { a: 'x'.repeat(600000) }, key: 'list[]' }), 400, /2 places/);
await client.overwritePayload(c, { ...eu, payload: { only: true } });
await client.updateVectors(c, { ...eu, points: [{ id: 1, vector: { image: [3, 4, 5] } }, { id: 1, vector: { text: [6, 7] } }] });
await client.deleteVectors(c, { ...eu, vector: ['words'] });
assert.deepEqual((await get()).vector, { text: [6, 7], image: [3, 4, 5] });
await hasPayload({ only: true });
await client.clearPayload(c, eu);
await hasPayload({});

// One id under two keys is two points.
await client.createShardKey(c, { shard_key: 'us' });
const done = await client.batchUpdate(c, { operations: [
    { upsert: { shard_key: 'us', points: [{ id: 1, vector: {}, payload: { secret: 1 } }, { id: 2, vector: {} }] } },
    { set_payload: { points, shard_key: ['us', 'eu'], payload: { both: 1 } } },
    { delete: { points: [2], shard_key: 'us' } },
] });
assert.deepEqual(done.map((d) => d.status), Array(3).fill('completed'));
await hasPayload({ secret: 1, both: 1 }, { shard_key: 'us' });
await refused(client.setPayload(c, { points: [2], shard_key: 'us', payload: {} }), 404, /No point with id 2/);

for (const vector of [[1, 2], 'x', { nope: [1] }, { text: [1] }, { text: [1, 'x'] }, { text: [1, 1e300] }, { words: [1] }, undefined]) {
    await refused(client.upsert(c, { ...eu, points: [{ id: 1, vector }] }), 400, /vector/i);
    await refused(client.updateVectors(c, { ...eu, points: [{ id: 1, vector }] }), 400, /vector/i);
}
await refused(client.batchUpdate(c, { operations: [{ delete: eu }, { delete_payload: { ...eu, keys: ['a[0]'] } }] }), 400, /array/);
await refused(client.clearPayload(c, { filter: {} }), 400, /filters/);
await refused(client.upsert(c, { ...eu, points: [{ id: 1, vector: {} }], update_mode: 'insert_only' }), 400, /update_mode/);
await hasPayload({ both: 1 }, { shard_key: 'eu' }); // nothing that was refused has happened

// Ids above 2^63-1, as text because JSON.parse would round them.
const headers = { 'api-key': apiKey, 'content-type': 'application/json' };
const answers = async (method, path, body, part) => {
    const text = await (await fetch(`${url}/collections/${c}/points${path}`, { method, headers, body })).text();
    assert.ok(text.includes(part), text);
};
const [large, largest] = [2n ** 63n, 2n ** 64n - 1n];
await answers('PUT', '', `{"shard_key": "eu", "points": [{"id": ${large}, "vector": {}, "payload": null},
    {"payload": {"id": "${large}"}, "id" : ${largest}, "vector": {}}]}`, 'completed');
await answers('GET', `/${largest}`, undefined, `{"id":${largest},"payload":{"id":"${large}"}`);
await answers('POST', '/scroll', `{"offset": ${large}, "limit": 1}`, `"next_page_offset":${largest},"points":[{"id":${large},`);
await answers('POST', '', `{"ids": ["${large}"]}`, `"id":"${large}"`);
await answers('POST', '', `{"ids": [${largest + 1n}]}`, 'too big');
await answers('POST', '/delete', `{"shard_key": "eu", "points": [${large}, ${largest}]}`, 'completed');
await answers('POST', '', `{"ids": [${large}, ${largest}]}`, '"result":[]');

await refused(client.query(c, { query: [1, 2] }), 501, /queries/);
await refused(client.createSnapshot(c), 501, /snapshots/);
await client.deleteCollection(c);
