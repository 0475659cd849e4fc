// SPDX-License-Identifier: Apache-2.0
// Line and bar charts and the map of steps, as SVG that stretches to its box.
import {h} from './dom.js';
import {count, duration, rough} from './format.js';

const drawing = (attributes, paths) => h('svg', {preserveAspectRatio: 'none', role: 'img', ...attributes}, paths);
const legend = entries => h('div.legend', entries.map(({name, tone}) => h('span', h(`i.${tone}`), name)));
const sum = numbers => numbers.reduce((a, b) => a + b, 0);

function roundUp(value) {
  const magnitude = 10 ** Math.floor(Math.log10(value));
  return magnitude * [1, 2, 4, 6, 8, 10].find(step => step * magnitude >= value);
}

/** Each line is {name, tone, values}; a null value leaves a gap. */
export function lineChart(lines, seconds, hasEnded) {
  const highest = Math.max(...lines.flatMap(line => line.values));
  const top = roundUp(highest * 1.05 || 1);
  const trace = values => values.map((value, i) => {
    if (value === null) return '';
    const y = (100 - 100 * value / top).toFixed(1);
    return `${values[i - 1] == null ? `M${i} ${y}` : ''}L${i + 0.5} ${y}${values[i + 1] == null ? 'h.5' : ''}`;
  }).join('');
  const width = lines[0].values.length;
  return h('div.chart',
    h('div.scale', [top, top / 2, 0].map(value => h('span', rough(value)))),
    drawing({viewBox: `0 0 ${width} 100`, 'aria-label': `${lines[0].name}: up to ${rough(highest)}`}, [
      h('path.grid', {d: [0, 50, 100].map(y => `M0 ${y}H${width}`).join('')}),
      lines.map(({tone, values}) => h(`path.${tone}`, {d: trace(values)})),
    ]),
    h('div.axis', h('span', `−${duration(seconds)}`), legend(lines), h('span', hasEnded ? 'end' : 'now')));
}

const dayName = day => new Date(day).toLocaleDateString('en-GB', {day: 'numeric', month: 'short', timeZone: 'UTC'});

/** A bar for each of `days`, as high as its member `key`. */
export function dayChart(days, key, tone) {
  const values = days.map(day => day[key]);
  const top = roundUp(Math.max(2, ...values));
  // A night with few items must differ from one with none.
  const bar = (day, i) => day[key] > 0 && h(`path.filled.${tone}`, {d: `M${i + 0.12} 100h.76V${Math.min(98, 100 - 100 * day[key] / top)}h-.76z`},
    h('title', `${dayName(day.day)}: ${count(day[key])}`));
  return h('div.chart',
    h('div.scale', [top, top / 2, 0].map(value => h('span', rough(value)))),
    drawing({viewBox: `0 0 ${days.length} 100`, 'aria-label': `${key}: up to ${count(Math.max(...values))}, today ${count(values.at(-1))}`},
      [h('path.grid', {d: [0, 50, 100].map(y => `M0 ${y}H${days.length}`).join('')}), days.map(bar)]),
    h('div.axis', h('span', dayName(days[0].day)), h('span', `today: ${count(values.at(-1))}`)));
}

// From the bottom of a cell to its top; `at` is the place in a cell of GET /operations/{id}/map.
const DONE = {name: 'Done', tone: 'good', at: 3};
const UNDONE = {name: 'Undone', tone: 'undo', at: 4};
const TALLIES = [
  {name: 'Quarantined', tone: 'bad', at: 5},
  {name: 'Active', tone: 'busy', at: 2},
  UNDONE,
  DONE,
  {name: 'To do', tone: 'idle', at: 1},
];

function cellPaths(cells) {
  const shapes = TALLIES.map(() => '');
  const width = 1 - Math.min(0.2, cells.length / 250);
  cells.forEach((cell, x) => {
    // One quarantined step among thousands must stay visible.
    const weights = TALLIES.map(({at}) => cell[at] && Math.max(cell[at], sum(cell.slice(1)) / 4));
    let y = 1;
    weights.forEach((weight, i) => {
      const height = weight / sum(weights);
      if (weight) shapes[i] += `M${x} ${y}h${width}v${-height}h${-width}z`;
      y -= height;
    });
  });
  return TALLIES.map(({tone}, i) => h(`path.${tone}`, {d: shapes[i]}));
}

/** Calls `onPick` with the first step of the cell that was clicked. */
export function stepMap(rows, nameOf, onPick) {
  return h('div.map', rows.map(({name, cells}) => {
    const total = ({at}) => sum(cells.map(cell => cell[at]));
    const summary = TALLIES.filter(total).map(tally => `${tally.name}: ${total(tally)}`).join(', ');
    function onclick(event) {
      const box = event.currentTarget.getBoundingClientRect();
      const cell = cells[Math.floor(cells.length * (event.clientX - box.left) / box.width)];
      if (cell) onPick(cell[0]);
    }
    return [
      h('span', name === null ? 'All others' : nameOf(name)),
      drawing({viewBox: `0 0 ${cells.length} 1`, 'aria-label': summary, onclick}, cellPaths(cells)),
      h('small', `${count(total(UNDONE) || total(DONE))} / ${count(sum(TALLIES.map(total)))}`),
    ];
  }));
}

export const mapLegend = () => legend([...TALLIES].reverse());
