// Stores alert channels, mutes and incidents in etcd.

import {
  type ChannelRecord,
  ChannelRecordSchema,
  type MuteRecord,
  MuteRecordSchema,
  toMuteKey,
} from '@quorate/core/alerts/channel';
import { type IncidentRecord, IncidentRecordSchema } from '@quorate/core/incidents/record';
import type { EtcdClient } from '@quorate/etcd/api';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys, keysForKind } from '../../../platform/store/keys';
import {
  type Codec,
  createCodec,
  type DecideChange,
  modifyRecord,
  type RecordsEtcd,
  tryDecode,
} from '../../../platform/store/records';
import { type CommitOptions, grantLease } from '../../../platform/store/txn';

const CHANNELS = keysForKind('alerts/channels');
const MUTES = keysForKind('alerts/mutes');
const INCIDENTS = keysForKind('alerts/incident-log');
export const channelCodec = createCodec(ChannelRecordSchema);
const muteCodec = createCodec(MuteRecordSchema);
const incidentCodec = createCodec(IncidentRecordSchema);

/** All alert records at one revision. An unreadable record is omitted, and the next write replaces it. */
export type StoredAlerts = {
  readonly revision: bigint;
  readonly channels: readonly ChannelRecord[];
  readonly mutes: readonly MuteRecord[];
  readonly incidents: ReadonlyMap<string, IncidentRecord>;
};

/** Like `DecideChange`, but a missing or unreadable record is undefined. */
type Decide<T> = (before: T | undefined) => ReturnType<DecideChange<T>>;
type WriteOptions = CommitOptions & { readonly signal: AbortSignal };

const toVersion = ({ key, modRevision }: { readonly key: string; readonly modRevision: bigint }) =>
  `${key} ${modRevision}`;

/** Creates the store for channels, mutes and incidents. There are few enough of them to read in one request. */
export const createAlertsStore = (etcd: RecordsEtcd & Pick<EtcdClient, 'leaseGrant' | 'watch'>) => {
  /** Every change causes a new read, in which most incidents are unchanged. */
  let decoded = new Map<string, IncidentRecord | null | undefined>();
  const change = async <T>(
    { key, codec }: { readonly key: string; readonly codec: Codec<T> },
    decide: Decide<T>,
    write: WriteOptions,
  ): Promise<void> => {
    await modifyRecord(etcd, { key, codec, ifUnreadable: null, ...write }, (before) => decide(before ?? undefined));
  };
  return {
    read: async (call: { readonly signal: AbortSignal; readonly serializable?: boolean }): Promise<StoredAlerts> => {
      const { signal, serializable = false } = call;
      const { kvs, revision } = await confirmedRead(etcd, () =>
        etcd.range({ prefix: keys.alerts, serializable }, { signal }),
      );
      const decodeKind = <T>({ prefix }: { readonly prefix: string }, codec: Codec<T>) =>
        kvs.flatMap((kv) => (kv.key.startsWith(prefix) ? (tryDecode(codec, kv) ?? []) : []));
      decoded = new Map(
        kvs
          .filter(({ key }) => key.startsWith(INCIDENTS.prefix))
          .map((kv) => [toVersion(kv), decoded.get(toVersion(kv)) ?? tryDecode(incidentCodec, kv)]),
      );
      const incidents = new Map(
        [...decoded.values()].flatMap((incident) => (incident ? [[incident.id, incident]] : [])),
      );
      return { revision, channels: decodeKind(CHANNELS, channelCodec), mutes: decodeKind(MUTES, muteCodec), incidents };
    },
    /** Yields an item for each change after this revision, until the signal is aborted. */
    changes: (revision: bigint, signal: AbortSignal): AsyncIterable<unknown> =>
      etcd.watch({ prefix: keys.alerts, fromRevision: revision + 1n, signal }),
    changeChannel: (name: string, decide: Decide<ChannelRecord>, write: WriteOptions) =>
      change({ key: CHANNELS.getKey(name), codec: channelCodec }, decide, write),
    changeIncident: (id: string, decide: Decide<IncidentRecord>, write: WriteOptions) =>
      change({ key: INCIDENTS.getKey(id), codec: incidentCodec }, decide, write),
    /** Writes the mute that `decide` returns, on a lease that expires after `keepSeconds`. */
    mute: async (
      check: Pick<MuteRecord, 'code' | 'subject'>,
      decide: (before: MuteRecord | undefined) => MuteRecord,
      { keepSeconds, ...write }: WriteOptions & { readonly keepSeconds: number },
    ): Promise<void> => {
      const lease = await grantLease({ etcd }, keepSeconds, write);
      await change(
        { key: MUTES.getKey(toMuteKey(check)), codec: muteCodec },
        (before) => ({ value: decide(before), lease }),
        write,
      );
    },
    unmute: (check: Pick<MuteRecord, 'code' | 'subject'>, write: WriteOptions) =>
      change(
        { key: MUTES.getKey(toMuteKey(check)), codec: muteCodec },
        (before) => (before === undefined ? null : { value: null }),
        write,
      ),
  };
};
export type AlertsStore = ReturnType<typeof createAlertsStore>;
