// SPDX-License-Identifier: Apache-2.0
// Drops the statistics of a service from Redis, one key to a step and at a fixed rate:
// first unwatched and then with its page open.
import fs from 'node:fs';
import {setTimeout as sleep} from 'node:timers/promises';
import {fileURLToPath} from 'node:url';
import {run, start, startBrowser, startDaemon, top, until} from '../tests/e2e/page/harness.js';

const [stepCount, seconds] = process.argv.slice(3).map(Number);
const ticksPerSecond = Number(run('getconf', 'CLK_TCK'));
const daemon = await startDaemon(0, '--no-catalog');

async function startRedis() {
  const port = run(fileURLToPath(new URL('../tests/support/ports.py', import.meta.url)));
  const log = `${top}/redis.log`;
  start('redis-server', '--port', port, '--bind', '127.0.0.1', '--save', '', '--dir', top, '--logfile', log);
  await until(() => fs.existsSync(log) && fs.readFileSync(log, 'utf8').includes('Ready to accept'));
  return port;
}

const port = await startRedis();
const names = Array.from({length: Math.round(Math.sqrt(stepCount / 2))}, (_, i) => `n${i + 1}`); // erase and verify
run('redis-cli', '-p', port, 'EVAL', `for a = 1, ${names.length} do for m = 1, ${names.length} do
  redis.call('SET', 'stats/{service:1}/cinstance:n' .. a .. '/metric:n' .. m .. '/day:20150101', 7) end end`, '0');
const {id, steps} = await daemon.json('/operations', {
  kind: 'redis.purge-stats', store: `redis://127.0.0.1:${port}`, services: ['1'], applications: names, metrics: names,
  from: '2015-01-01', to: '2015-01-01', strategy: 'keys', partition_keys: 1, tuning: {rate: 100},
  layout: {prefix: 'stats/', sections: [{path: 'stats/{service:$service}/cinstance:$application/metric:$metric', periods: ['day']}]},
});
const proc = name => fs.readFileSync(`/proc/${daemon.pid}/${name}`, 'utf8');

async function sample() {
  const [user, system] = proc('stat').split(' ').slice(13, 15).map(Number);
  return {cpu: (user + system) / ticksPerSecond, steps: (await daemon.json(`/operations/${id}`)).steps.processed};
}

async function measure(label) {
  const first = await sample();
  await sleep(seconds * 1000);
  const last = await sample();
  const rate = key => (last[key] - first[key]) / seconds;
  const mebibytes = proc('status').match(/VmRSS:\s*(\d+)/)[1] / 1024;
  console.log(`${label}: ${rate('steps').toFixed()} steps/s, daemon ${(100 * rate('cpu')).toFixed(1)}% of a core, ${mebibytes.toFixed()} MiB`);
}

console.log(`${steps.total} steps`);
await measure('unwatched');

const browser = await startBrowser();
const page = await browser.newPage();
const devtools = await page.context().newCDPSession(page);
async function pageMemory() {
  await devtools.send('HeapProfiler.collectGarbage');
  const {usedSize} = await devtools.send('Runtime.getHeapUsage');
  const {nodes} = await devtools.send('Memory.getDOMCounters');
  return `${(usedSize / 2 ** 20).toFixed(1)} MiB of JavaScript heap, ${nodes} DOM nodes`;
}
const begin = Date.now();
await page.goto(`${daemon.url}/#/operations/${id}`);
await page.getByText('Steps by node').waitFor();
console.log(`page with its map after ${Date.now() - begin} ms: ${await pageMemory()}`);
await measure('watched');
console.log(`page after ${seconds} s: ${await pageMemory()}`);
await browser.close();
process.exit(0);
