import { type ChannelRow, ChannelRowSchema, type MuteRow, MuteRowSchema } from '@quorate/core/alerts/channel';
import { findingKey, type Incident, IncidentSchema } from '@quorate/core/alerts/incident';
import { legacyHealthCode } from '@quorate/core/versions/legacy-names';
import type { EtcdClient, Op } from '@quorate/etcd/api';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys, keysIn } from '../../../platform/store/keys';
import { type Codec, createCodec, type RecordsEtcd, readable } from '../../../platform/store/records';
import { type CommitOptions, commit, grantLease } from '../../../platform/store/txn';

export const CHANNELS = keysIn('alerts/channels');
const MUTES = keysIn('alerts/mutes');
const INCIDENTS = keysIn('alerts/incidents');
export const channelCodec = createCodec(ChannelRowSchema);
const withLegacyCode = (row: { readonly code: string }) => ({ ...row, code: legacyHealthCode(row.code) });
const muteCodec = createCodec(MuteRowSchema, withLegacyCode);
const incidentCodec = createCodec(IncidentSchema, withLegacyCode);

/** Everything about alerts at one revision; what cannot be read is left out, and replaced by the next write. */
export type StoredAlerts = {
  readonly revision: bigint;
  readonly channels: readonly ChannelRow[];
  readonly mutes: readonly MuteRow[];
  readonly incidents: ReadonlyMap<string, Incident>;
};

/** `value` null: the record goes. */
type Changed<T> = { readonly value: T | null; readonly besides?: readonly Op[]; readonly lease?: bigint };
/** Null: nothing is to change. Asked again when somebody else was faster. */
type Decide<T> = (before: T | undefined) => Promise<Changed<T> | null> | Changed<T> | null;
type Write = CommitOptions & { readonly signal: AbortSignal };

/** Channels, mutes and incidents: few enough to be read at once. */
export const createAlertsStore = (etcd: RecordsEtcd & Pick<EtcdClient, 'leaseGrant' | 'watch'>) => {
  const change = async <T>(
    { key, codec }: { readonly key: string; readonly codec: Codec<T> },
    decide: Decide<T>,
    write: Write,
  ): Promise<void> => {
    for (;;) {
      const kv = await confirmedRead(etcd, () => etcd.get(key, { signal: write.signal }));
      const changed = await decide(kv === null ? undefined : (readable(codec, kv) ?? undefined));
      if (changed === null) return;
      const { value, besides = [], lease = 0n } = changed;
      const then: Op[] = [
        ...besides,
        value === null ? { kind: 'delete', key } : { kind: 'put', key, value: codec.encode(value), lease },
      ];
      if (
        (
          await commit(
            { etcd },
            { compares: [{ kind: 'mod-revision', key, equals: kv?.modRevision ?? 0n }], then },
            write,
          )
        ).ok
      )
        return;
    }
  };
  return {
    read: async (call: { readonly signal: AbortSignal; readonly serializable?: boolean }): Promise<StoredAlerts> => {
      const { signal, serializable = false } = call;
      const { kvs, revision } = await confirmedRead(etcd, () =>
        etcd.range({ prefix: keys.alerts, serializable }, { signal }),
      );
      const below = <T>({ prefix }: { readonly prefix: string }, codec: Codec<T>) =>
        kvs.flatMap((kv) => (kv.key.startsWith(prefix) ? (readable(codec, kv) ?? []) : []));
      const incidents = new Map(below(INCIDENTS, incidentCodec).map((incident) => [findingKey(incident), incident]));
      return { revision, channels: below(CHANNELS, channelCodec), mutes: below(MUTES, muteCodec), incidents };
    },
    /** An item for each change behind this revision, until the signal aborts. */
    changes: (revision: bigint, signal: AbortSignal): AsyncIterable<unknown> =>
      etcd.watch({ prefix: keys.alerts, fromRevision: revision + 1n, signal }),
    changeChannel: (name: string, decide: Decide<ChannelRow>, write: Write) =>
      change({ key: CHANNELS.keyOf(name), codec: channelCodec }, decide, write),
    changeIncident: (key: string, decide: Decide<Incident>, write: Write) =>
      change({ key: INCIDENTS.keyOf(key), codec: incidentCodec }, decide, write),
    /** The record goes by itself after `keepSeconds`. */
    mute: async (mute: MuteRow, keepSeconds: number, write: Write): Promise<void> => {
      const lease = await grantLease({ etcd }, keepSeconds, write);
      await change({ key: MUTES.keyOf(findingKey(mute)), codec: muteCodec }, () => ({ value: mute, lease }), write);
    },
    unmute: (finding: Pick<MuteRow, 'code' | 'subject'>, write: Write) =>
      change(
        { key: MUTES.keyOf(findingKey(finding)), codec: muteCodec },
        (before) => (before === undefined ? null : { value: null }),
        write,
      ),
  };
};
export type AlertsStore = ReturnType<typeof createAlertsStore>;
