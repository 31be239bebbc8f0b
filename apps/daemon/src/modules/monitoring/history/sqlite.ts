/** Opens the history's database. Its types add the shape of a row to those of `node:sqlite`. */
import { DatabaseSync } from 'node:sqlite';

type Value = string | number | bigint | Uint8Array | null;

/** A number is bound as REAL. Comparisons and INTEGER columns convert it, but arithmetic in SQL does not. */
type Statement<Row> = {
  readonly run: (...values: Value[]) => { readonly changes: number };
  readonly get: (...values: Value[]) => Row | undefined;
  readonly all: (...values: Value[]) => Row[];
};

export type Database = {
  readonly exec: (sql: string) => void;
  readonly prepare: <Row = never>(sql: string) => Statement<Row>;
  readonly function: (name: string, implementation: (first: Uint8Array, second: Uint8Array) => Uint8Array) => void;
  readonly close: () => void;
};

/** Opens or creates a database. */
export const openDatabase = (file: string): Database => new DatabaseSync(file) as unknown as Database;

const SQLITE_CORRUPT = 11;
const SQLITE_NOTADB = 26;

/** Returns true if SQLite reported that the file is not a valid database. */
export const isCorruptionError = (error: unknown): boolean =>
  error instanceof Error &&
  'errcode' in error &&
  [SQLITE_CORRUPT, SQLITE_NOTADB].includes(Number(error.errcode) & 0xff);

/** Runs `work` in one transaction, and rolls it back if `work` throws. */
export const inTransaction = (database: Database, work: () => void): void => {
  database.exec('BEGIN');
  try {
    work();
    database.exec('COMMIT');
  } catch (error) {
    try {
      database.exec('ROLLBACK');
    } catch {
      // SQLite has already rolled back, as it does when the disk is full.
    }
    throw error;
  }
};
