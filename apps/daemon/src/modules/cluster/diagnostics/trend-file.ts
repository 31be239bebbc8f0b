/**
 * The figures of this replica over weeks, in a file that never outgrows 5.3 MiB: each minute has its place in a ring, and says there which minute it is. So a
 * row is one write within one sector, nothing is ever tidied up, and what is missing, old or damaged reads as not measured.
 */
import { constants } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import type { TrendGrid, TrendValues } from '@quorate/core/api/diagnostics';
import { condense, TREND_DAYS, TREND_FIGURES, type TrendFigure } from '@quorate/core/health/trend-figures';

/** `minute`: since 1970. */
export type TrendRow = { readonly minute: number; readonly values: Readonly<Record<TrendFigure['id'], number | null>> };

const ROWS = TREND_DAYS * 1_440;
/** The minute, then fifteen floats, little-endian; NaN: not measured, as are the figures of later versions. */
const ROW_BYTES = 64;
/** Read at once: between two such pieces others have their turn. */
const PIECE_ROWS = 4_096;

/** Not synced: a host that loses power loses its last minutes, and etcd's disk is not kept waiting. */
export const writeTrendRow = async (file: string, row: TrendRow): Promise<void> => {
  const handle = await open(file, constants.O_WRONLY | constants.O_CREAT, 0o600);
  try {
    await handle.write(encode(row), 0, ROW_BYTES, (row.minute % ROWS) * ROW_BYTES);
  } finally {
    await handle.close();
  }
};

/** One value a step and figure. `unwritten` stand in the place of what the file says of their minutes. */
export const readTrends = async (
  file: string,
  asked: TrendGrid & { readonly unwritten: readonly TrendRow[] },
  signal: AbortSignal,
): Promise<TrendValues> => {
  const handle = await open(file, 'r').catch((error: NodeJS.ErrnoException) =>
    error.code === 'ENOENT' ? null : Promise.reject(error),
  );
  const columns = TREND_FIGURES.map((figure, place) => ({
    figure,
    offset: 4 + 4 * place,
    ofStep: [] as number[],
    steps: [] as (number | null)[],
  }));
  const piece = Buffer.alloc(PIECE_ROWS * ROW_BYTES);
  const view = new DataView(piece.buffer, piece.byteOffset);
  const end = asked.firstMinute + asked.count * asked.stepMinutes;
  try {
    for (let minute = asked.firstMinute; minute < end; ) {
      signal.throwIfAborted();
      const rows = Math.min(PIECE_ROWS, end - minute, ROWS - (minute % ROWS));
      await readPiece(handle, piece, { minute, rows, unwritten: asked.unwritten });
      for (let at = 0; at < rows * ROW_BYTES; at += ROW_BYTES, minute += 1) {
        if (view.getUint32(at, true) === minute)
          for (const column of columns) column.ofStep.push(view.getFloat32(at + column.offset, true));
        if ((minute + 1 - asked.firstMinute) % asked.stepMinutes > 0) continue;
        for (const { figure, ofStep, steps } of columns) steps.push(rounded(condense(ofStep.splice(0), figure.ofMany)));
      }
    }
  } finally {
    await handle?.close();
  }
  return Object.fromEntries(columns.map(({ figure, steps }) => [figure.id, steps]));
};

const readPiece = async (
  handle: FileHandle | null,
  into: Buffer,
  { minute, rows, unwritten }: { minute: number; rows: number; unwritten: readonly TrendRow[] },
) => {
  into.fill(0xff);
  await handle?.read(into, 0, rows * ROW_BYTES, (minute % ROWS) * ROW_BYTES);
  for (const row of unwritten)
    if (row.minute >= minute && row.minute < minute + rows) encode(row).copy(into, (row.minute - minute) * ROW_BYTES);
};

const encode = ({ minute, values }: TrendRow): Buffer => {
  const bytes = Buffer.alloc(ROW_BYTES, 0xff);
  bytes.writeUInt32LE(minute);
  for (const [place, { id }] of TREND_FIGURES.entries()) bytes.writeFloatLE(values[id] ?? Number.NaN, 4 + 4 * place);
  return bytes;
};

const rounded = (value: number | null): number | null => (value === null ? null : Math.round(value * 100) / 100);
