// SPDX-License-Identifier: Apache-2.0
// What an application calls in a day, through Qdrant's gRPC client: node day_grpc.mjs URL TOKEN
import assert from 'node:assert/strict';
import { Distance, FieldType, PayloadSchemaType, QdrantClient, ReadConsistencyType, WriteOrderingType } from '@qdrant/js-client-grpc';

const [url, apiKey] = process.argv.slice(2);
const client = new QdrantClient({ url, apiKey });
const [collections, points] = [client.api('collections'), client.api('points')];
const one = (name, value) => ({ case: name, value });
const c = { collectionName: 'day grpc' };
const largest = 2n ** 64n - 1n;
const id = { pointIdOptions: one('num', largest) };
const pointsSelector = { pointsSelectorOneOf: one('points', { ids: [id] }) };
const dense = (data) => ({ vectorsOptions: one('vector', { vector: one('dense', { data }) }) });
const [nothing, zero] = [{ kind: one('nullValue', 0) }, { kind: one('integerValue', 0n) }];
const readConsistency = { value: one('type', ReadConsistencyType.All) };
const get = async () => (await points.get({ ...c, ids: [id], withVectors: { selectorOptions: one('enable', true) }, readConsistency })).result[0];
const hasKeys = async (...keys) => assert.deepEqual(Object.keys((await get()).payload).sort(), keys);

await collections.create({ ...c, vectorsConfig: { config: one('params', { size: 2n, distance: Distance.Dot }) } });
await points.createFieldIndex({ ...c, fieldName: 'city', fieldType: FieldType.FieldTypeKeyword });
assert.equal((await collections.get(c)).result.payloadSchema.city.dataType, PayloadSchemaType.Keyword);
await points.deleteFieldIndex({ ...c, fieldName: 'city' });
assert.deepEqual((await collections.get(c)).result.payloadSchema, {});
await collections.updateAliases({ actions: [{ action: one('createAlias', { ...c, aliasName: 'today' }) }] });
assert.equal((await collections.listCollectionAliases(c)).aliases[0].aliasName, 'today');
assert.ok((await collections.listAliases({})).aliases.some((a) => a.aliasName === 'today'));

const point = { id, vectors: dense([1, 2]), payload: { a: nothing } };
await points.upsert({ collectionName: 'today', points: [point], ordering: { type: WriteOrderingType.Strong } });
assert.equal((await get()).id.pointIdOptions.value, largest);
assert.equal((await get()).payload.a.kind.case, 'nullValue');
await points.setPayload({ ...c, pointsSelector, payload: { b: zero, c: zero } });
await points.deletePayload({ ...c, pointsSelector, keys: ['b'] });
await hasKeys('a', 'c');
await points.overwritePayload({ ...c, pointsSelector, payload: { d: zero } });
await points.deleteVectors({ ...c, pointsSelector, vectors: { names: [''] } });
assert.deepEqual((await get()).vectors.vectorsOptions.value.vectors, {});
await points.updateVectors({ ...c, points: [{ id, vectors: dense([3, 4]) }] });
assert.deepEqual((await get()).vectors.vectorsOptions.value.vector.value.data, [3, 4]);
await hasKeys('d');
await points.clearPayload({ ...c, points: pointsSelector });
await hasKeys();
const operations = [
    one('deletePoints', { points: pointsSelector }),
    one('upsert', { points: [point] }),
    one('setPayload', { pointsSelector, payload: { e: zero } }),
].map((operation) => ({ operation }));
assert.equal((await points.updateBatch({ ...c, operations })).result.length, 3);
await hasKeys('a', 'e');

await assert.rejects(points.upsert({ ...c, points: [{ id, vectors: dense([1]) }] }), /invalid_argument.*expected dim: 2, got 1/);
await assert.rejects(points.clearPayload({ ...c, points: { pointsSelectorOneOf: one('filter', {}) } }), /filters are not supported/);
await assert.rejects(points.query(c), /unimplemented.*Query/);
// The client leaves shard 0 out of the message.
await assert.rejects(collections.updateCollectionClusterSetup({ ...c, operation: one('dropReplica', { shardId: 0, peerId: 1n }) }), /Shard 0 must have/);

const metadata = { 'drover.promote_to_custom_sharding': { kind: one('stringValue', 'first') } };
await assert.rejects(collections.update({ ...c, metadata, params: { replicationFactor: 1 } }), /cannot be combined/);
assert.equal((await collections.update({ ...c, metadata })).result, true);
assert.equal((await get()).shardKey.key.value, 'first');
await collections.delete(c);
process.exit(0);
