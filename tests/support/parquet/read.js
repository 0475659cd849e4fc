// SPDX-License-Identifier: Apache-2.0
// Prints a Parquet file as hyparquet reads it: node read.js FILE
// The output is JSON: {"columns": [schema element], "rows": [[value]]}. Numbers and times are decimal strings in their
// stored unit, floats keep their sign of zero, and bytes are hexadecimal.
import { decompress } from 'fzstd'
import { asyncBufferFromFile, parquetMetadataAsync, parquetReadObjects } from 'hyparquet'

const file = await asyncBufferFromFile(process.argv[2])
const metadata = await parquetMetadataAsync(file)
const columns = structuredClone(metadata.schema.slice(1))

// hyparquet would round decimals to doubles, and times to milliseconds.
for (const element of metadata.schema.filter(e => e.converted_type === 'DECIMAL')) {
  element.converted_type = element.logical_type = undefined
}
const same = value => value
const hex = bytes => Buffer.from(bytes).toString('hex')
const parsers = { timestampFromMicroseconds: same, dateFromDays: same, jsonFromBytes: hex, stringFromBytes: hex }
const compressors = { ZSTD: (input, bytes) => decompress(input, new Uint8Array(bytes)) }

function show (value, column) {
  if (value === null || value === undefined) return null
  if (!(value instanceof Uint8Array)) return Object.is(value, -0) ? '-0' : String(value)
  return column.converted_type === 'DECIMAL' ? String(BigInt.asIntN(8 * value.length, BigInt(`0x${hex(value)}`))) : hex(value)
}

const rows = await parquetReadObjects({ file, metadata, parsers, compressors, utf8: false })
console.log(JSON.stringify({ columns, rows: rows.map(row => columns.map(c => show(row[c.name], c))) }))
