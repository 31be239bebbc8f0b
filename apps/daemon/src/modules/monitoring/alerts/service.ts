/**
 * The alerts service, which manages alert channels, mutes and incidents. It never exposes a channel's URL or secret,
 * and sends nothing while the cluster is suspended. See DESIGN.md in this directory.
 */

import { type ChannelRecord, isMuted, type MuteRecord, toMuteKey } from '@quorate/core/alerts/channel';
import { ChannelSchema } from '@quorate/core/api/alert-channels';
import {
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
import { sortIncidents, toIncident, toTimeline } from '@quorate/core/incidents/record';
import { advice, step } from '@quorate/core/steps/advice';
import { warnAndContinue } from '@quorate/kit/failure-log';
import { randomHex } from '@quorate/kit/ids';
import type { ServiceContext } from '../../../platform/context';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { requireConditions, toEtag } from '../../../platform/store/write-conditions';
import { type AlertLoopContext, startAlertLoop } from './alert-loop';
import { buildChannelRecord, decryptTarget } from './channels';
import { createJournal, type Journal, type JournalContext } from './journal';
import { sendAlert } from './send';
import { type AlertsStore, createAlertsStore } from './store';

type AlertsContext = AlertLoopContext & JournalContext & Pick<ServiceContext, 'clusterKey' | 'etcd' | 'proxySettings'>;
type ChannelName = { readonly name: string };

/** A mute ends at its `untilMs`. Its record is kept this much longer, to allow for clock differences. */
const MUTE_GRACE_SECONDS = 3_600;

/** Creates the alerts service. No alerts are sent until `watch` is called. */
export const createAlertsService = (context: AlertsContext) => {
  const { clock } = context;
  const store = createAlertsStore(context.etcd);
  const journal = createJournal(context, store);
  const notify = createNotifier(context, store);
  const readActiveMutes = async (signal: AbortSignal) => ({
    mutes: toActiveMutes((await store.read({ signal })).mutes, clock.now()),
  });
  return {
    /** Starts the loop that tracks incidents and sends alerts. */
    watch: (): void =>
      startAlertLoop(context, {
        store,
        journal,
        notify: (channel, { incident, state }, signal) => {
          const evidence = journal.getChecks(incident)[0]?.evidence ?? '';
          return notify(channel, { ...toIncident(incident), evidence, state }, signal);
        },
      }),

    /** Lists the channels and mutes from the local etcd member, so it also works without quorum. */
    list: async (signal: AbortSignal): Promise<AlertsOutput> => {
      const { channels, mutes } = await store.read({ signal, serializable: true });
      return { channels: channels.map(toApiChannel), mutes: toActiveMutes(mutes, clock.now()) };
    },

    ...createIncidentQueries(context, journal),
    ...createChannelOperations(context, store),

    /**
     * Sends a test alert from this replica, regardless of the channel's severity and quiet hours.
     *
     * @throws AppError `NOT_FOUND`, `CLONE_SUSPENDED`, `HOST_UNREACHABLE` or `HOST_REFUSED` if it cannot be sent.
     */
    testChannel: async ({ name }: ChannelName, { actor, signal }: AuditedMutationContext) => {
      const channel =
        (await store.read({ signal })).channels.find((entry) => entry.name === name) ?? throwChannelNotFound(name);
      await notify(
        channel,
        {
          id: randomHex(6),
          state: 'test',
          severity: 'info',
          cause: { kind: 'cluster', name: 'cluster' },
          code: 'TEST',
          subject: null,
          title: 'Test alert',
          effect: `This test confirms that alerts are delivered to the alert channel ${name}.`,
          response: '',
          evidence: `Test requested by ${actor.name}`,
          nextStep: { text: 'No action is required.', action: 'show-help', target: null },
          vms: [],
          since: new Date(clock.now()).toISOString(),
          until: null,
        },
        signal,
      );
      return { channel: toApiChannel({ ...channel, failure: null }) };
    },

    /**
     * Mutes a health check, and replaces any existing mute for the same code and subject.
     *
     * @throws AppError `CONFLICT` if there are too many mutes, or `STALE_EDIT`.
     */
    mute: async (
      { code, subject, for: forMs, reason, ...conditions }: MuteInput,
      { actor, audit, idempotency, signal }: AuditedMutationContext,
    ) => {
      if (!HEALTH_CHECK_CODES.includes(code))
        throw new AppError('INVALID_INPUT', {
          message: `unknown health check code ${JSON.stringify(code)}`,
          hint: advice`Run ${step('show-status')} to see the codes of failing health checks.`,
        });
      const mute: MuteRecord = {
        v: 1,
        code,
        subject: subject ?? null,
        untilMs: Math.round(clock.now() + forMs),
        reason: reason ?? '',
        by: actor.name,
      };
      const others = (await store.read({ signal })).mutes.filter(
        (entry) => toMuteKey(entry) !== toMuteKey(mute) && entry.untilMs > clock.now(),
      );
      if (others.length >= MUTES_MAX)
        throw new AppError('CONFLICT', {
          message: `the limit of ${MUTES_MAX} muted alerts has been reached`,
          hint: 'Unmute an alert, or mute all alerts of a health check by omitting the subject.',
        });
      const decide = (stored: MuteRecord | undefined): MuteRecord => {
        const current = stored !== undefined && stored.untilMs > clock.now() ? stored : null;
        const hint = 'Unmute the alert first, to mute it for a different time.';
        if (!idempotency.isRetry || current?.by !== actor.name)
          requireConditions(conditions, { subject: `a mute for ${toMuteKey(mute)}`, current: current && {}, hint });
        return { ...mute, reason: reason ?? current?.reason ?? '' };
      };
      await store.mute(mute, decide, { keepSeconds: Math.ceil(forMs / 1_000) + MUTE_GRACE_SECONDS, signal });
      audit.change({ target: toMuteKey(mute) });
      return readActiveMutes(signal);
    },
    /** Removes a mute. It also succeeds if the mute does not exist. */
    unmute: async ({ code, subject }: UnmuteInput, { audit, signal }: AuditedMutationContext) => {
      const check = { code, subject: subject ?? null };
      await store.unmute(check, { signal });
      audit.change({ target: toMuteKey(check) });
      return readActiveMutes(signal);
    },
  };
};
export type AlertsService = ReturnType<typeof createAlertsService>;

/** The incidents come from memory, so they are available without quorum and without the local etcd. */
const createIncidentQueries = (context: AlertsContext, journal: Journal) => ({
  listIncidents: (): ListIncidentsOutput => ({ incidents: sortIncidents(journal.incidents()).map(toIncident) }),
  /** @throws AppError `NOT_FOUND` if the incident does not exist. */
  getIncident: (id: string): IncidentDetails => {
    const incident = journal.incidents().find((candidate) => candidate.id === id);
    if (incident === undefined)
      throw new AppError('NOT_FOUND', {
        message: `incident ${id} does not exist`,
        hint: advice`Run ${step('list-incidents')} to list the incidents.`,
      });
    return {
      ...toIncident(incident),
      timeline: toTimeline(incident),
      checks: [...journal.getChecks(incident)],
      isMuted: isMuted(incident, journal.stored()?.mutes ?? [], context.clock.now()),
      notifiedChannels: Object.keys(incident.notified),
    };
  },
});

const createChannelOperations = (context: AlertsContext, store: AlertsStore) => ({
  /**
   * Creates or replaces a channel.
   *
   * @throws AppError `INVALID_INPUT`, `STALE_EDIT`, `CONFLICT` or `CLUSTER_KEY_MISSING` if it cannot be stored.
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
    const subject = `alert channel ${input.name}`;
    const builtRecords: ChannelRecord[] = [];
    const decide = (before: ChannelRecord | undefined) => {
      // An edit of a deleted channel has no URL, which must not hide the cause.
      if (before === undefined) requireConditions(input, { subject, current: null });
      const record = buildChannelRecord(input, { ...buildOptions, before });
      const current = before === undefined ? null : toApiChannel(before);
      if (!idempotency.isRetry || current?.etag !== toApiChannel(record).etag)
        requireConditions(input, { subject, current });
      builtRecords.push(record);
      audit.change({ target: input.name, before: current ?? undefined, after: toApiChannel(record) });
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

/** The result of a delivery is no edit, so it does not change the ETag. */
const toApiChannel = (record: ChannelRecord) =>
  ChannelSchema.parse({ ...record, etag: toEtag({ ...record, failure: null }) });

const toActiveMutes = (mutes: readonly MuteRecord[], nowMs: number): Mute[] =>
  mutes.flatMap(({ code, subject, untilMs, reason, by }) =>
    untilMs > nowMs ? [{ code, subject, until: new Date(untilMs).toISOString(), reason, by }] : [],
  );

const requireCipher = ({ clusterKey }: AlertsContext) => {
  const key = clusterKey();
  if (key === null)
    throw new AppError('CLUSTER_KEY_MISSING', { message: 'this host does not have the cluster key yet' });
  return key.cipher;
};

const throwChannelNotFound = (name: string): never => {
  throw new AppError('NOT_FOUND', {
    message: `alert channel ${name} does not exist`,
    hint: advice`Run ${step('list-alert-channels')} to list the alert channels.`,
  });
};
