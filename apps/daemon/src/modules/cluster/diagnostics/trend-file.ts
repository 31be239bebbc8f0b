/**
 * Stores this replica's metrics history in a ring buffer file of at most 5.3 MiB. Each minute has a fixed slot, and the
 * row in the slot records which minute it belongs to. A row is therefore one write within one disk sector, and the file
 * needs no cleanup. A row that is missing, outdated or corrupt reads as "not measured".
 */
import { constants } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import type { TrendGrid, TrendValues } from '@quorate/core/api/diagnostics';
import { aggregateSamples, TREND_DAYS, TREND_METRICS, type TrendMetric } from '@quorate/core/health/trend-metrics';

/** The metrics of one minute. `minute` counts from the Unix epoch. */
export type TrendRow = { readonly minute: number; readonly values: Readonly<Record<TrendMetric['id'], number | null>> };

const RING_ROWS = TREND_DAYS * 1_440;
/**
 * A row is the minute (uint32) followed by 15 floats, all little-endian. NaN means "not measured", and also fills the
 * slots that are reserved for future metrics.
 */
const ROW_BYTES = 64;
/** The number of rows per read. Other work can run on the event loop between two reads. */
const CHUNK_ROWS = 4_096;

/**
 * Writes a row to its slot. The write is not synced, to avoid delaying etcd's disk, so a power loss can lose the last
 * few minutes.
 */
export const writeTrendRow = async (file: string, row: TrendRow): Promise<void> => {
  const handle = await open(file, constants.O_WRONLY | constants.O_CREAT, 0o600);
  try {
    await handle.write(encode(row), 0, ROW_BYTES, (row.minute % RING_ROWS) * ROW_BYTES);
  } finally {
    await handle.close();
  }
};

/**
 * Reads one aggregated value for each step of the grid and each metric. Rows in `unwritten` override the file's rows
 * for the same minutes.
 */
export const readTrends = async (
  file: string,
  query: TrendGrid & { readonly unwritten: readonly TrendRow[] },
  signal: AbortSignal,
): Promise<TrendValues> => {
  const handle = await open(file, 'r').catch((error: NodeJS.ErrnoException) =>
    error.code === 'ENOENT' ? null : Promise.reject(error),
  );
  const columns = TREND_METRICS.map((metric, index) => ({
    metric,
    offset: 4 + 4 * index,
    stepValues: [] as number[],
    steps: [] as (number | null)[],
  }));
  const chunk = Buffer.alloc(CHUNK_ROWS * ROW_BYTES);
  const view = new DataView(chunk.buffer, chunk.byteOffset);
  const end = query.firstMinute + query.count * query.stepMinutes;
  try {
    for (let minute = query.firstMinute; minute < end; ) {
      signal.throwIfAborted();
      const rows = Math.min(CHUNK_ROWS, end - minute, RING_ROWS - (minute % RING_ROWS));
      await readChunk(handle, chunk, { minute, rows, unwritten: query.unwritten });
      for (let rowOffset = 0; rowOffset < rows * ROW_BYTES; rowOffset += ROW_BYTES, minute += 1) {
        if (view.getUint32(rowOffset, true) === minute)
          for (const column of columns) column.stepValues.push(view.getFloat32(rowOffset + column.offset, true));
        if ((minute + 1 - query.firstMinute) % query.stepMinutes > 0) continue;
        for (const { metric, stepValues, steps } of columns)
          steps.push(roundToHundredths(aggregateSamples(stepValues.splice(0), metric.aggregation)));
      }
    }
  } finally {
    await handle?.close();
  }
  return Object.fromEntries(columns.map(({ metric, steps }) => [metric.id, steps]));
};

const readChunk = async (
  handle: FileHandle | null,
  buffer: Buffer,
  { minute, rows, unwritten }: { minute: number; rows: number; unwritten: readonly TrendRow[] },
) => {
  buffer.fill(0xff);
  await handle?.read(buffer, 0, rows * ROW_BYTES, (minute % RING_ROWS) * ROW_BYTES);
  for (const row of unwritten)
    if (row.minute >= minute && row.minute < minute + rows) encode(row).copy(buffer, (row.minute - minute) * ROW_BYTES);
};

const encode = ({ minute, values }: TrendRow): Buffer => {
  const bytes = Buffer.alloc(ROW_BYTES, 0xff);
  bytes.writeUInt32LE(minute);
  for (const [index, { id }] of TREND_METRICS.entries()) bytes.writeFloatLE(values[id] ?? Number.NaN, 4 + 4 * index);
  return bytes;
};

const roundToHundredths = (value: number | null): number | null =>
  value === null ? null : Math.round(value * 100) / 100;
