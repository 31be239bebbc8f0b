/** The tables of the history database, and the statements that write to them. See DESIGN.md. */
import { TIERS, type Tier } from '@quorate/core/history/grid';
import type { HistoryRow } from '@quorate/core/history/wire';
import { addSummary, parseSummary } from '@quorate/kit/metric-summary';
import { type Database, inTransaction } from './sqlite';

/** With `synchronous = NORMAL`, SQLite syncs only at a checkpoint, and a power loss cannot corrupt the file. */
const SCHEMA = `
  PRAGMA journal_mode = WAL;
  PRAGMA synchronous = NORMAL;
  PRAGMA journal_size_limit = 8388608;
  CREATE TABLE IF NOT EXISTS series (
    id INTEGER PRIMARY KEY AUTOINCREMENT, kind TEXT NOT NULL, subject TEXT NOT NULL, host TEXT NOT NULL,
    name TEXT NOT NULL, firstDay INTEGER NOT NULL, lastDay INTEGER NOT NULL, UNIQUE (kind, subject, host));
  CREATE INDEX IF NOT EXISTS seriesByHost ON series (kind, host);
  CREATE TABLE IF NOT EXISTS points (
    tier INTEGER, start INTEGER, series INTEGER, minutes INTEGER NOT NULL, summary BLOB NOT NULL,
    PRIMARY KEY (tier, start, series)) WITHOUT ROWID;
  CREATE TABLE IF NOT EXISTS steps (
    tier INTEGER, start INTEGER, minutes INTEGER NOT NULL, PRIMARY KEY (tier, start)) WITHOUT ROWID;
  CREATE TABLE IF NOT EXISTS evictions (tier INTEGER PRIMARY KEY, oldestMinute INTEGER NOT NULL);`;

export const DAY_MINUTES = 1_440;
/** A replica samples itself every 5 seconds. The limit keeps a node from giving one minute the weight of a day. */
const MAX_SAMPLES_PER_MINUTE = 13;

type Series = { readonly id: number; readonly name: string; readonly firstDay: number; readonly lastDay: number };

/** Creates the tables if necessary. */
export const createTables = (database: Database): void => {
  database.exec(SCHEMA);
  database.function('merge', (first, second) => {
    const merged = new Uint8Array(Math.max(first.length, second.length));
    merged.set(first);
    addSummary(merged, second);
    return merged;
  });
};

/** Creates the function that returns the ID of a row's series. It adds the series or extends its days. */
const createSeriesFinder = (database: Database) => {
  const select = database.prepare<Series>(
    'SELECT id, name, firstDay, lastDay FROM series WHERE kind = ? AND subject = ? AND host = ?',
  );
  const insert = database.prepare<Pick<Series, 'id'>>(
    'INSERT INTO series (kind, subject, host, name, firstDay, lastDay) VALUES (?, ?, ?, ?, ?, ?) RETURNING id',
  );
  const update = database.prepare('UPDATE series SET name = ?, firstDay = ?, lastDay = ? WHERE id = ?');
  return ({ kind, subject, host, name, start }: HistoryRow): number => {
    const day = Math.floor(start / DAY_MINUTES);
    const found = select.get(kind, subject, host);
    if (found === undefined) return insert.all(kind, subject, host, name, day, day)[0]?.id ?? 0;
    const latestName = day >= found.lastDay ? name : found.name;
    if (latestName !== found.name || day < found.firstDay || day > found.lastDay)
      update.run(latestName, Math.min(day, found.firstDay), Math.max(day, found.lastDay), found.id);
    return found.id;
  };
};

/** Creates the function that stores rows of one tier in one transaction. Storing a row again has no effect. */
export const createWriter = (database: Database) => {
  const findSeries = createSeriesFinder(database);
  const insert = database.prepare('INSERT OR IGNORE INTO points VALUES (?, ?, ?, 1, ?)');
  const merge = database.prepare(`INSERT INTO points VALUES (?, ?, ?, 1, ?)
    ON CONFLICT DO UPDATE SET minutes = minutes + 1, summary = merge(summary, excluded.summary)`);
  const replace = database.prepare('INSERT OR REPLACE INTO points VALUES (?, ?, ?, ?, ?)');
  const selectMinutes = database.prepare<{ minutes: number }>(
    'SELECT minutes FROM points WHERE tier = ? AND start = ? AND series = ?',
  );
  const count = database.prepare(
    'INSERT INTO steps VALUES (?, ?, ?) ON CONFLICT DO UPDATE SET minutes = minutes + excluded.minutes',
  );
  const getStart = (minute: number, tier: number): number => minute - (minute % tier);

  /** A new minute is also added to the step that contains it in every other tier. */
  const addMinutes = (rows: readonly HistoryRow[]): void => {
    const addedByMinute = new Map<number, number>();
    for (const row of rows) {
      const series = findSeries(row);
      const summary = parseSummary(row.summary, MAX_SAMPLES_PER_MINUTE);
      if (insert.run(1, row.start, series, summary).changes === 0) continue;
      for (const { stepMinutes: tier } of TIERS)
        if (tier > 1) merge.run(tier, getStart(row.start, tier), series, summary);
      addedByMinute.set(row.start, (addedByMinute.get(row.start) ?? 0) + 1);
    }
    for (const [minute, added] of addedByMinute)
      for (const { stepMinutes: tier } of TIERS) count.run(tier, getStart(minute, tier), added);
  };
  /** A longer step comes from another replica, and replaces a row that contains fewer minutes. */
  const replaceSteps = (tier: number, rows: readonly HistoryRow[]): void => {
    for (const row of rows) {
      const series = findSeries(row);
      const added = row.minutes - (selectMinutes.get(tier, row.start, series)?.minutes ?? 0);
      if (added <= 0) continue;
      replace.run(tier, row.start, series, row.minutes, parseSummary(row.summary));
      count.run(tier, row.start, added);
    }
  };
  return (tier: number, rows: readonly HistoryRow[]): void =>
    inTransaction(database, () => (tier === 1 ? addMinutes(rows) : replaceSteps(tier, rows)));
};

/** Creates the functions that limit the age and the size of the history. */
export const createRetention = (database: Database) => {
  const selectEviction = database.prepare<{ oldestMinute: number }>(
    'SELECT oldestMinute FROM evictions WHERE tier = ?',
  );
  const selectOldest = database.prepare<{ start: number }>(
    'SELECT start FROM steps WHERE tier = ? ORDER BY start LIMIT 1',
  );
  const selectSize = database.prepare<{ fileBytes: number; usedBytes: number }>(`
    SELECT page_count * page_size AS fileBytes, (page_count - freelist_count) * page_size AS usedBytes
    FROM pragma_page_count, pragma_page_size, pragma_freelist_count`);
  const deletePoints = database.prepare('DELETE FROM points WHERE tier = ? AND start = ?');
  const deleteStep = database.prepare('DELETE FROM steps WHERE tier = ? AND start = ?');
  const deleteSeries = database.prepare('DELETE FROM series WHERE lastDay < ?');
  const noteEviction = database.prepare('INSERT OR REPLACE INTO evictions VALUES (?, ?)');
  const getSize = () => selectSize.get() ?? { fileBytes: 0, usedBytes: 0 };

  /** Returns the oldest step of the tier that has used the largest share of its retention period. */
  const findOldest = (nowMinute: number) =>
    TIERS.flatMap(({ stepMinutes: tier, keptMinutes }) => {
      const start = selectOldest.get(tier)?.start;
      return start === undefined ? [] : [{ tier, start, share: (nowMinute - start - tier) / keptMinutes }];
    }).sort((a, b) => b.share - a.share)[0];

  return {
    getSize,
    /** Returns the first minute for which a tier is complete, as far as its retention and the size limit allow. */
    getOldestMinute: ({ stepMinutes, keptMinutes }: Tier, nowMinute: number): number =>
      Math.max(nowMinute - keptMinutes, selectEviction.get(stepMinutes)?.oldestMinute ?? 0),
    /**
     * Deletes up to `maxSteps` steps that have expired or that exceed `maxBytes`. Above the size limit, all tiers lose
     * the same share of their period.
     */
    trim: (
      nowMinute: number,
      { maxBytes, maxSteps }: { readonly maxBytes: number; readonly maxSteps: number },
    ): void => {
      for (let deleted = 0; deleted < maxSteps; deleted += 1) {
        const oldest = findOldest(nowMinute);
        if (oldest === undefined || oldest.share < 0 || (oldest.share < 1 && getSize().usedBytes <= maxBytes)) return;
        const { tier, start, share } = oldest;
        inTransaction(database, () => {
          deletePoints.run(tier, start);
          deleteStep.run(tier, start);
          if (share < 1) noteEviction.run(tier, start + tier);
          // No other tier reaches further back than the days.
          if (tier === DAY_MINUTES) deleteSeries.run(start / DAY_MINUTES);
        });
      }
    },
  };
};
