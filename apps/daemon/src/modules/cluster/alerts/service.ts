/**
 * Opens the room: events for outages, and alerts for findings. See DESIGN.md.
 *
 * Owns: channels, mutes, incidents. Never: decides what is wrong (that is the picture of the cluster), shows a URL or a secret, sends while the cluster is held as a copy.
 */
import { createHash } from 'node:crypto';
import { type ChannelRow, ChannelSchema, isMuted, type MuteRow } from '@quorate/core/alerts/channel';
import { findingKey, type Incident } from '@quorate/core/alerts/incident';
import {
  type Alert,
  type AlertMessage,
  type AlertsOutput,
  CHANNELS_MAX,
  MUTES_MAX,
  type Mute,
  type MuteInput,
  type PutChannelInput,
  type PutChannelOutput,
  type UnmuteInput,
} from '@quorate/core/api/alerts';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { randomHex } from '@quorate/kit/ids';
import type { Here } from '../../../platform/context';
import type { AuditedChange } from '../../../platform/store/txn';
import { makeChannel, targetOf } from './channels';
import { sendAlert } from './send';
import { type AlertsStore, createAlertsStore } from './store';
import { type WatchHere, watchFindings } from './watch';

type AlertsHere = WatchHere & Pick<Here, 'clusterId' | 'clusterKey' | 'etcd' | 'generation' | 'proxySettings'>;
type Named = { readonly name: string };

/** Of those that have passed. */
const SHOWN = 50;
/** A mute holds by its time; its record stays a little longer, whatever the clocks say. */
const MUTE_SPARE_SECONDS = 3_600;

export const openAlertsRoom = (here: AlertsHere) => {
  const { clock } = here;
  const store = createAlertsStore(here.etcd);
  const tell = createTell(here, store);
  const mutesNow = async (signal: AbortSignal) => ({
    mutes: shownMutes((await store.read({ signal })).mutes, clock.now()),
  });
  return {
    /** Starts following the findings. */
    watch: (): void =>
      watchFindings(here, {
        store,
        tell: (channel, { incident, state }, signal) => tell(channel, { ...alertOf(here, incident), state }, signal),
      }),

    /** As this member has it: works without a quorum. */
    list: async (signal: AbortSignal): Promise<AlertsOutput> => {
      const { channels, mutes, incidents } = await store.read({ signal, serializable: true });
      const newestFirst = [...incidents.values()].sort((a, b) => (b.untilMs ?? b.sinceMs) - (a.untilMs ?? a.sinceMs));
      const shown = [
        ...newestFirst.filter(({ untilMs }) => untilMs === null),
        ...newestFirst.filter(({ untilMs }) => untilMs !== null).slice(0, SHOWN),
      ];
      return {
        alerts: shown.map((one) => ({
          ...alertOf(here, one),
          isMuted: isMuted(one, mutes, clock.now()),
          notifiedChannels: Object.keys(one.told),
        })),
        channels: channels.map(shownChannel),
        mutes: shownMutes(mutes, clock.now()),
      };
    },

    ...editChannels(here, store),

    /** From this replica, whatever severity and quiet times say. Throws NOT_FOUND, CLONE_SUSPENDED, HOST_UNREACHABLE, HOST_REFUSED. */
    testChannel: async ({ name }: Named, { actor, signal }: AuditedChange) => {
      const channel = (await store.read({ signal })).channels.find((one) => one.name === name) ?? noChannel(name);
      const words = {
        title: 'Test alert',
        why: `This test confirms that alerts are delivered to the alert channel ${name}.`,
        evidence: `Test requested by ${actor.name}`,
        remedy: 'No action is required.',
      };
      const since = new Date(clock.now()).toISOString();
      await tell(
        channel,
        {
          id: randomHex(10),
          state: 'test',
          code: 'TEST',
          severity: 'info',
          subject: null,
          ...words,
          since,
          until: null,
        },
        signal,
      );
      return { channel: shownChannel({ ...channel, failure: null }) };
    },

    /** In the place of one for the same finding. Throws CONFLICT when there are too many. */
    mute: async ({ code, subject, for: forMs, reason = '' }: MuteInput, { actor, audit, signal }: AuditedChange) => {
      const mute: MuteRow = {
        v: 1,
        code,
        subject: subject ?? null,
        untilMs: Math.round(clock.now() + forMs),
        reason,
        by: actor.name,
      };
      const others = (await store.read({ signal })).mutes.filter(
        (one) => findingKey(one) !== findingKey(mute) && one.untilMs > clock.now(),
      );
      if (others.length >= MUTES_MAX)
        throw new AppError('CONFLICT', {
          message: `the limit of ${MUTES_MAX} muted alerts has been reached`,
          hint: 'Unmute an alert, or mute all alerts of a health check by omitting the subject.',
        });
      await store.mute(mute, Math.ceil(forMs / 1_000) + MUTE_SPARE_SECONDS, { signal });
      audit.change({ target: auditTargetOf(mute) });
      return mutesNow(signal);
    },
    /** That it is not muted is no error. */
    unmute: async ({ code, subject }: UnmuteInput, { audit, signal }: AuditedChange) => {
      const finding = { code, subject: subject ?? null };
      await store.unmute(finding, { signal });
      audit.change({ target: auditTargetOf(finding) });
      return mutesNow(signal);
    },
  };
};
export type AlertsRoom = ReturnType<typeof openAlertsRoom>;

const editChannels = (here: AlertsHere, store: AlertsStore) => ({
  /** Makes it, or replaces it. Throws INVALID_INPUT, CONFLICT, CLUSTER_KEY_MISSING. */
  putChannel: async (
    input: PutChannelInput,
    { actor, audit, once, signal }: AuditedChange,
  ): Promise<PutChannelOutput> => {
    const others = (await store.read({ signal })).channels.filter(({ name }) => name !== input.name);
    if (others.length >= CHANNELS_MAX)
      throw new AppError('CONFLICT', {
        message: `the limit of ${CHANNELS_MAX} alert channels has been reached`,
        hint: 'Delete an unused alert channel before you create another.',
      });
    const making = { sealer: sealerOf(here), by: actor.name, newSecret: once.seed('webhook').toString('base64url') };
    const made: ChannelRow[] = [];
    const decide = (before: ChannelRow | undefined) => {
      const row = makeChannel(input, { ...making, before });
      made.push(row);
      audit.change({ target: input.name, before: before && shownChannel(before), after: shownChannel(row) });
      return { value: row };
    };
    await store.changeChannel(input.name, decide, { signal });
    const row = made.at(-1) ?? noChannel(input.name);
    // Also in a repeat that finds the channel made: the secret follows from its key.
    return {
      channel: shownChannel(row),
      secret: targetOf(row, making.sealer).secret === making.newSecret ? making.newSecret : null,
    };
  },
  /** Throws NOT_FOUND. */
  deleteChannel: async ({ name }: Named, { audit, once, signal }: AuditedChange): Promise<void> => {
    const decide = (before: ChannelRow | undefined) => {
      if (before === undefined) return once.isRepeat ? null : noChannel(name);
      audit.change({ target: name, before: shownChannel(before) });
      return { value: null };
    };
    await store.changeChannel(name, decide, { signal });
  },
});

const createTell =
  (here: AlertsHere, store: AlertsStore) =>
  async (channel: ChannelRow, alert: Omit<AlertMessage, 'cluster' | 'sentBy'>, signal: AbortSignal): Promise<void> => {
    const { name: sentBy, publicUrl: url } = here.self();
    const message = {
      ...alert,
      cluster: { id: here.clusterId, quorum: here.observer.feed.get().quorum.summary, url },
      sentBy,
    };
    const pass = here.gate.pass(signal);
    // Without a quorum that is not written; the next message says it again.
    const note = async (failure: string | null): Promise<void> => {
      if (failure === channel.failure || here.observer.feed.get().leaderId === null) return;
      await store
        .changeChannel(
          channel.name,
          (now) => (now?.sealed === channel.sealed ? { value: { ...now, failure } } : null),
          { signal },
        )
        .catch(() => undefined);
    };
    try {
      await sendAlert(
        {
          channel,
          target: targetOf(channel, sealerOf(here)),
          message,
          nowMs: here.clock.now(),
          proxySettings: here.proxySettings,
        },
        pass,
      );
    } catch (error) {
      await note(`sending from ${sentBy} failed: ${toAppError(error).message}`);
      throw error;
    }
    await note(null);
  };

const alertOf = ({ clusterId, generation }: AlertsHere, incident: Incident): Alert => {
  const { code, severity, subject, title, why, evidence, remedy, sinceMs, untilMs, episode } = incident;
  const id = createHash('sha256')
    .update(`${clusterId} ${generation} ${findingKey(incident)} ${episode}`)
    .digest('hex')
    .slice(0, 20);
  return {
    id,
    code,
    severity,
    subject,
    title,
    why,
    evidence,
    remedy,
    since: new Date(sinceMs).toISOString(),
    until: untilMs === null ? null : new Date(untilMs).toISOString(),
  };
};

const shownChannel = (row: ChannelRow) => ChannelSchema.parse(row);

const shownMutes = (mutes: readonly MuteRow[], nowMs: number): Mute[] =>
  mutes.flatMap(({ code, subject, untilMs, reason, by }) =>
    untilMs > nowMs ? [{ code, subject, until: new Date(untilMs).toISOString(), reason, by }] : [],
  );

const sealerOf = ({ clusterKey }: AlertsHere) => {
  const key = clusterKey();
  if (key === null)
    throw new AppError('CLUSTER_KEY_MISSING', { message: 'this replica does not have the cluster key yet' });
  return key.sealer;
};

const noChannel = (name: string): never => {
  throw new AppError('NOT_FOUND', {
    message: `alert channel ${name} does not exist`,
    hint: 'Run "quorate alert channel list" to list the alert channels.',
  });
};

const auditTargetOf = ({ code, subject }: Pick<Incident, 'code' | 'subject'>): string =>
  subject === null ? code : `${code}/${encodeURIComponent(subject)}`;
