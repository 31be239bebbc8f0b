/** Stores the cluster settings and each replica's report in etcd, and the last known settings in the data directory. */
import { join } from 'node:path';
import { type SettingsRecord, SettingsRecordSchema } from '@quorate/core/config/cluster-settings';
import { tryParseJson } from '@quorate/core/text/json';
import type { Compare, EtcdClient, Op } from '@quorate/etcd/api';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import * as z from 'zod';
import { confirmedRead } from '../../platform/store/confirmed-read';
import { keys, keysForKind } from '../../platform/store/keys';
import { createCodec, tryDecode } from '../../platform/store/records';
import { commit } from '../../platform/store/txn';

const REPORTS = keysForKind('settings/reports');
export const settingsCodec = createCodec(SettingsRecordSchema);

/** What one replica has made of the settings. Reports are keyed by member ID. */
// @stored etcd/settings/reports
export const ReportSchema = z.object({
  v: z.literal(1),
  name: z.string(),
  /** The edit that the replica has applied and saved, or null if the cluster has no settings. */
  edit: z.string().nullable(),
  /** When the replica last started, in Unix milliseconds. */
  startedAtMs: z.number(),
  /** The effective values as text. Secrets are hidden, and keys without a value are absent. */
  values: z.record(z.string(), z.string()),
  /** The source of each value that the replica's configuration overrides. */
  overrides: z.record(z.string(), z.string()),
  problems: z.array(z.object({ key: z.string(), reason: z.string() })),
  lease: z.object({ configuredMs: z.number(), longestMs: z.number() }),
});
export type SettingsReport = z.output<typeof ReportSchema>;
const reportCodec = createCodec(ReportSchema);

/** The settings and the reports at one revision. */
export type StoredSettings = {
  /** Null if no setting was ever stored, or if the record is unreadable. */
  readonly record: SettingsRecord | null;
  readonly isUnreadable: boolean;
  readonly modRevision: bigint;
  /** By member ID. `report` is null if it is unreadable. */
  readonly reports: ReadonlyMap<string, { readonly report: SettingsReport | null; readonly modRevision: bigint }>;
};

export const createSettingsStore = (etcd: Pick<EtcdClient, 'get' | 'range' | 'status' | 'txn'>) => {
  const unchanged = (key: string, equals: bigint): Compare => ({ kind: 'mod-revision', key, equals });
  return {
    /** Reads the settings and all reports with one linearizable read. */
    read: async (signal: AbortSignal): Promise<StoredSettings> => {
      const { kvs } = await confirmedRead(etcd, () => etcd.range({ prefix: keys.settings }, { signal }));
      const kv = kvs.find(({ key }) => key === keys.clusterSettings);
      const record = kv === undefined ? null : tryDecode(settingsCodec, kv);
      const reports = kvs
        .filter(({ key }) => key.startsWith(REPORTS.prefix))
        .map((entry) => {
          const stored = { report: tryDecode(reportCodec, entry), modRevision: entry.modRevision };
          return [entry.key.slice(REPORTS.prefix.length), stored] as const;
        });
      const isUnreadable = kv !== undefined && record === null;
      return { record, isUnreadable, modRevision: kv?.modRevision ?? 0n, reports: new Map(reports) };
    },
    /** Returns the part of a transaction that replaces the settings of `before`. */
    replace: (before: StoredSettings, record: SettingsRecord): { compare: Compare; put: Op } => ({
      compare: unchanged(keys.clusterSettings, before.modRevision),
      put: { kind: 'put', key: keys.clusterSettings, value: settingsCodec.encode(record) },
    }),
    /**
     * Writes a member's report, or deletes it if `report` is null. Writes nothing if the report or the settings have
     * changed since `before`, which wakes the caller's loop.
     */
    writeReport: async (
      before: StoredSettings,
      { memberId, report }: { readonly memberId: string; readonly report: SettingsReport | null },
      signal: AbortSignal,
    ): Promise<void> => {
      const key = REPORTS.getKey(memberId);
      const compares = [
        unchanged(key, before.reports.get(memberId)?.modRevision ?? 0n),
        unchanged(keys.clusterSettings, before.modRevision),
      ];
      const op: Op =
        report === null ? { kind: 'delete', key } : { kind: 'put', key, value: reportCodec.encode(report) };
      await commit({ etcd }, { compares, then: [op] }, { signal });
    },
  };
};

// @stored data/settings.json
export const SavedSettingsSchema = z.object({
  v: z.literal(1),
  clusterId: z.string(),
  record: SettingsRecordSchema.nullable(),
  lease: z.object({ grantedMs: z.number().positive(), longestMs: z.number().positive() }),
});
/** The contents of `settings.json`. Its secrets are encrypted, as in etcd. */
export type SavedSettings = z.output<typeof SavedSettingsSchema>;

const getFile = (dataDir: string): string => join(dataDir, 'settings.json');

/** Reads the last known settings. Returns null if the file is missing or invalid, or belongs to another cluster. */
export const readSavedSettings = async (dataDir: string, clusterId: string): Promise<SavedSettings | null> => {
  const saved = SavedSettingsSchema.safeParse(tryParseJson((await readFileIfExists(getFile(dataDir))) ?? '')).data;
  return saved?.clusterId === clusterId ? saved : null;
};

export const writeSavedSettings = (dataDir: string, saved: SavedSettings): Promise<void> =>
  writeFileAtomic(getFile(dataDir), `${JSON.stringify(saved, null, 2)}\n`);
