/**
 * The alerts service, which manages alert channels, mutes and incidents. It turns failing health checks from the
 * cluster status into events and notifications. It never exposes a channel's URL or secret, and sends nothing while the
 * cluster is suspended. See DESIGN.md in this directory.
 */
import { createHash } from 'node:crypto';
import { type ChannelRecord, isMuted, type MuteRecord } from '@quorate/core/alerts/channel';
import { type Incident, toAlertKey } from '@quorate/core/alerts/incident';
import { ChannelSchema } from '@quorate/core/api/alert-channels';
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
import type { IncidentDetails, ListIncidentsOutput } from '@quorate/core/api/incidents';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { HEALTH_CHECK_CODES } from '@quorate/core/health/catalog';
import { warnAndContinue } from '@quorate/kit/failure-log';
import { randomHex } from '@quorate/kit/ids';
import type { ServiceContext } from '../../../platform/context';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { type AlertLoopContext, startAlertLoop } from './alert-loop';
import { buildChannelRecord, decryptTarget } from './channels';
import { sendAlert } from './send';
import { type AlertsStore, createAlertsStore } from './store';

type AlertsContext = AlertLoopContext &
  Pick<ServiceContext, 'clusterId' | 'clusterKey' | 'etcd' | 'generation' | 'proxySettings'>;
type ChannelName = { readonly name: string };

/** The maximum number of resolved alerts that are listed. */
const MAX_RESOLVED_ALERTS = 50;
/** A mute ends at its `untilMs`. Its record is kept this much longer, to allow for clock differences. */
const MUTE_GRACE_SECONDS = 3_600;

/** Creates the alerts service. No alerts are sent until `watch` is called. */
export const createAlertsService = (context: AlertsContext) => {
  const { clock } = context;
  const store = createAlertsStore(context.etcd);
  const notify = createNotifier(context, store);
  const readActiveMutes = async (signal: AbortSignal) => ({
    mutes: toActiveMutes((await store.read({ signal })).mutes, clock.now()),
  });
  return {
    /** Starts the loop that tracks health checks and sends alerts. */
    watch: (): void =>
      startAlertLoop(context, {
        store,
        notify: (channel, { incident, state }, signal) =>
          notify(channel, { ...toAlert(context, incident), state }, signal),
      }),

    /** Lists the alerts, channels and mutes from the local etcd member, so it also works without quorum. */
    list: async (signal: AbortSignal): Promise<AlertsOutput> => {
      const { channels, mutes, incidents } = await store.read({ signal, serializable: true });
      const newestFirst = [...incidents.values()].sort((a, b) => (b.untilMs ?? b.sinceMs) - (a.untilMs ?? a.sinceMs));
      const listed = [
        ...newestFirst.filter(({ untilMs }) => untilMs === null),
        ...newestFirst.filter(({ untilMs }) => untilMs !== null).slice(0, MAX_RESOLVED_ALERTS),
      ];
      return {
        alerts: listed.map((entry) => ({
          ...toAlert(context, entry),
          isMuted: isMuted(entry, mutes, clock.now()),
          notifiedChannels: Object.keys(entry.notified),
        })),
        channels: channels.map(toApiChannel),
        mutes: toActiveMutes(mutes, clock.now()),
      };
    },

    listIncidents: async (_signal: AbortSignal): Promise<ListIncidentsOutput> => ({
      incidents: context.observer.feed.get().incidents,
    }),
    getIncident: async (id: string, _signal: AbortSignal): Promise<IncidentDetails> => {
      throw new AppError('NOT_FOUND', { message: `incident ${id} does not exist` });
    },

    ...createChannelOperations(context, store),

    /**
     * Sends a test alert from this replica, regardless of the channel's severity and quiet hours.
     *
     * @throws AppError `NOT_FOUND`, `CLONE_SUSPENDED`, `HOST_UNREACHABLE` or `HOST_REFUSED` if it cannot be sent.
     */
    testChannel: async ({ name }: ChannelName, { actor, signal }: AuditedMutationContext) => {
      const channel =
        (await store.read({ signal })).channels.find((entry) => entry.name === name) ?? throwChannelNotFound(name);
      const testText = {
        title: 'Test alert',
        impact: `This test confirms that alerts are delivered to the alert channel ${name}.`,
        evidence: `Test requested by ${actor.name}`,
        remedy: 'No action is required.',
      };
      const since = new Date(clock.now()).toISOString();
      await notify(
        channel,
        {
          id: randomHex(10),
          state: 'test',
          code: 'TEST',
          severity: 'info',
          subject: null,
          ...testText,
          since,
          until: null,
        },
        signal,
      );
      return { channel: toApiChannel({ ...channel, failure: null }) };
    },

    /**
     * Mutes a health check, and replaces any existing mute for the same code and subject.
     *
     * @throws AppError `CONFLICT` if there are too many mutes.
     */
    mute: async (
      { code, subject, for: forMs, reason = '' }: MuteInput,
      { actor, audit, signal }: AuditedMutationContext,
    ) => {
      if (!HEALTH_CHECK_CODES.includes(code))
        throw new AppError('INVALID_INPUT', {
          message: `unknown health check code ${JSON.stringify(code)}`,
          hint: 'Run "quorate status" to see the codes of failing health checks.',
        });
      const mute: MuteRecord = {
        v: 1,
        code,
        subject: subject ?? null,
        untilMs: Math.round(clock.now() + forMs),
        reason,
        by: actor.name,
      };
      const others = (await store.read({ signal })).mutes.filter(
        (entry) => toAlertKey(entry) !== toAlertKey(mute) && entry.untilMs > clock.now(),
      );
      if (others.length >= MUTES_MAX)
        throw new AppError('CONFLICT', {
          message: `the limit of ${MUTES_MAX} muted alerts has been reached`,
          hint: 'Unmute an alert, or mute all alerts of a health check by omitting the subject.',
        });
      await store.mute(mute, Math.ceil(forMs / 1_000) + MUTE_GRACE_SECONDS, { signal });
      audit.change({ target: formatAuditTarget(mute) });
      return readActiveMutes(signal);
    },
    /** Removes a mute. It also succeeds if the mute does not exist. */
    unmute: async ({ code, subject }: UnmuteInput, { audit, signal }: AuditedMutationContext) => {
      const check = { code, subject: subject ?? null };
      await store.unmute(check, { signal });
      audit.change({ target: formatAuditTarget(check) });
      return readActiveMutes(signal);
    },
  };
};
export type AlertsService = ReturnType<typeof createAlertsService>;

const createChannelOperations = (context: AlertsContext, store: AlertsStore) => ({
  /**
   * Creates or replaces a channel.
   *
   * @throws AppError `INVALID_INPUT`, `CONFLICT` or `CLUSTER_KEY_MISSING` if it cannot be stored.
   */
  putChannel: async (
    input: PutChannelInput,
    { actor, audit, idempotency, signal }: AuditedMutationContext,
  ): Promise<PutChannelOutput> => {
    const others = (await store.read({ signal })).channels.filter(({ name }) => name !== input.name);
    if (others.length >= CHANNELS_MAX)
      throw new AppError('CONFLICT', {
        message: `the limit of ${CHANNELS_MAX} alert channels has been reached`,
        hint: 'Delete an unused alert channel before you create another.',
      });
    const buildOptions = {
      cipher: requireCipher(context),
      by: actor.name,
      newSecret: idempotency.seed('webhook').toString('base64url'),
    };
    const builtRecords: ChannelRecord[] = [];
    const decide = (before: ChannelRecord | undefined) => {
      const record = buildChannelRecord(input, { ...buildOptions, before });
      builtRecords.push(record);
      audit.change({ target: input.name, before: before && toApiChannel(before), after: toApiChannel(record) });
      return { value: before === undefined ? { ...record, createdBySet: actor.manifestSet } : record };
    };
    await store.changeChannel(input.name, decide, { signal });
    const record = builtRecords.at(-1) ?? throwChannelNotFound(input.name);
    // A retry also returns the generated secret, because the secret is derived from the idempotency key.
    return {
      channel: toApiChannel(record),
      secret:
        decryptTarget(record, buildOptions.cipher).secret === buildOptions.newSecret ? buildOptions.newSecret : null,
    };
  },
  /**
   * Deletes a channel.
   *
   * @throws AppError `NOT_FOUND` if the channel does not exist and the request is not a retry.
   */
  deleteChannel: async (
    { name }: ChannelName,
    { audit, idempotency, signal }: AuditedMutationContext,
  ): Promise<void> => {
    const decide = (before: ChannelRecord | undefined) => {
      if (before === undefined) return idempotency.isRetry ? null : throwChannelNotFound(name);
      audit.change({ target: name, before: toApiChannel(before) });
      return { value: null };
    };
    await store.changeChannel(name, decide, { signal });
  },
});

/** Returns a function that sends an alert to a channel and stores the delivery result in the channel's record. */
const createNotifier =
  (context: AlertsContext, store: AlertsStore) =>
  async (
    channel: ChannelRecord,
    alert: Omit<AlertMessage, 'cluster' | 'sentBy'>,
    signal: AbortSignal,
  ): Promise<void> => {
    const { name: sentBy, publicUrl: url } = context.self();
    const message = {
      ...alert,
      cluster: { id: context.clusterId, quorum: context.observer.feed.get().quorum.summary, url },
      sentBy,
    };
    const externalPass = context.gate.pass(signal);
    // Without quorum, the delivery result is not stored. The next delivery updates it.
    const recordResult = async (failure: string | null): Promise<void> => {
      if (failure === channel.failure || context.observer.feed.get().leaderId === null) return;
      await store
        .changeChannel(
          channel.name,
          (current) => (current?.ciphertext === channel.ciphertext ? { value: { ...current, failure } } : null),
          { signal },
        )
        .catch(
          warnAndContinue(context.logger, 'failed to store the result of an alert delivery', {
            channel: channel.name,
            signal,
          }),
        );
    };
    try {
      await sendAlert(
        {
          channel,
          target: decryptTarget(channel, requireCipher(context)),
          message,
          nowMs: context.clock.now(),
          proxySettings: context.proxySettings,
        },
        externalPass,
      );
    } catch (error) {
      await recordResult(`sending from ${sentBy} failed: ${toAppError(error).message}`);
      throw error;
    }
    await recordResult(null);
  };

/** A firing alert gets the current text of its health check, because the VMs that it names can change. */
const toAlert = ({ clusterId, generation, observer }: AlertsContext, incident: Incident): Alert => {
  const { code, severity, subject, sinceMs, untilMs, episode } = incident;
  const failing = untilMs === null ? observer.feed.get().healthChecks : [];
  const current = failing.find((check) => check.code === code && check.subject === subject);
  const { title, impact, evidence, remedy } = current ?? incident;
  const id = createHash('sha256')
    .update(`${clusterId} ${generation} ${toAlertKey(incident)} ${episode}`)
    .digest('hex')
    .slice(0, 20);
  return {
    id,
    code,
    severity,
    subject,
    title,
    impact,
    evidence,
    remedy,
    since: new Date(sinceMs).toISOString(),
    until: untilMs === null ? null : new Date(untilMs).toISOString(),
  };
};

const toApiChannel = (record: ChannelRecord) => ChannelSchema.parse(record);

const toActiveMutes = (mutes: readonly MuteRecord[], nowMs: number): Mute[] =>
  mutes.flatMap(({ code, subject, untilMs, reason, by }) =>
    untilMs > nowMs ? [{ code, subject, until: new Date(untilMs).toISOString(), reason, by }] : [],
  );

const requireCipher = ({ clusterKey }: AlertsContext) => {
  const key = clusterKey();
  if (key === null)
    throw new AppError('CLUSTER_KEY_MISSING', { message: 'this replica does not have the cluster key yet' });
  return key.cipher;
};

const throwChannelNotFound = (name: string): never => {
  throw new AppError('NOT_FOUND', {
    message: `alert channel ${name} does not exist`,
    hint: 'Run "quorate alert channel list" to list the alert channels.',
  });
};

const formatAuditTarget = ({ code, subject }: Pick<Incident, 'code' | 'subject'>): string =>
  subject === null ? code : `${code}/${encodeURIComponent(subject)}`;
