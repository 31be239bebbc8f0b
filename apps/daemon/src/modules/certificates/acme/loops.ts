// The two ACME loops of every replica: one applies the stored records to this replica, and one runs the orders.

import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../../../platform/context';
import { keys } from '../../../platform/store/keys';
import { watchForWakeUps } from '../../../platform/store/wake-watch';
import type { AcmeClient } from './certbot';
import { createChallengeListener } from './challenge-listener';
import { isOrderDue, type OrderContext, orderIfDue } from './order';
import { describeSharedCertificate, type ServedCertificate } from './served-certificate';
import type { AcmeStore, StoredAcme } from './store';

export type AcmeLoopsContext = OrderContext &
  Pick<ServiceContext, 'config' | 'signal'> & {
    readonly observer: Pick<ServiceContext['observer'], 'changes'>;
    readonly acmeCertificate: ServedCertificate;
  };

const INTERVAL_MS = 10_000;
/** The check for certbot starts a Python process, so it is repeated only while it fails. */
const RECHECK_CLIENT_MS = 60_000;
/** The time between two queries for the renewal time. RFC 9773 suggests these values. */
const RENEWAL_QUERY_MS = { min: 60_000, default: 6 * 3_600_000 };

/** Creates the loops and the challenge listener. Nothing runs until `start` is called. */
export const createAcmeLoops = (
  context: AcmeLoopsContext,
  { store, acme }: { readonly store: AcmeStore; readonly acme: AcmeClient },
) => {
  const { acmeCertificate, clock, etcd, gate, signal } = context;
  const logger = context.logger.child({ component: 'acme' });
  let stored: StoredAcme | null = null;
  const listener = createChallengeListener(
    context.config.listeners.public,
    () => stored?.state.account?.thumbprint ?? null,
  );
  /** What this replica is unable to do, by task. */
  const problems = new Map<'records' | 'listener' | 'client', AppError>();
  const publishHealth = (): void => {
    const { failure = null, certificate = null } = stored?.state ?? {};
    acmeCertificate.setHealth({
      failure,
      notAfter: failure && (describeSharedCertificate(certificate, 'acme')?.notAfter ?? null),
      problems: [...problems.values()].map(({ message, hint }) => ({ message, hint })),
    });
  };
  const attempt = async (task: Parameters<typeof problems.get>[0], run: () => unknown): Promise<void> => {
    try {
      await run();
      problems.delete(task);
    } catch (error) {
      signal.throwIfAborted();
      if (!problems.has(task)) logger.warn({ err: error }, 'this replica cannot order or load the shared certificate');
      problems.set(task, toAppError(error));
    }
  };

  const applyRecords = async (): Promise<void> => {
    stored = await store.readLocal(signal);
    const { config, isUnreadable, state, uploaded } = stored;
    await attempt('listener', () => (config && !config.settings.dns ? listener.open() : listener.close()));
    await attempt('records', async () => {
      if (uploaded === 'unreadable') throw unreadableUploadError();
      const pair = uploaded ?? state.certificate;
      await acmeCertificate.replace(pair && { ...pair, use: uploaded ? 'uploaded' : 'acme' });
      if (isUnreadable) throw unreadableSettingsError();
    });
    publishHealth();
  };

  const orderDeps = { ...context, logger, store, acme, backoff: { untilMs: Number.NEGATIVE_INFINITY } };
  let nextQuery = { certPem: '', atMs: 0 };
  /** Stores the renewal time that the CA suggests. After a failed query, the stored time stays as it is. */
  const queryRenewalTime = async ({ config, state: { certificate } }: StoredAcme): Promise<void> => {
    if (config === null || certificate?.directoryUrl !== config.settings.directoryUrl) return;
    const { certPem } = certificate;
    if (nextQuery.certPem === certPem && clock.monotonic() < nextQuery.atMs) return;
    const info = await acme.readRenewalInfo({ settings: config.settings, certPem }, gate.pass(signal)).catch((err) => {
      signal.throwIfAborted();
      logger.warn({ err }, 'failed to ask the CA when to renew the ACME certificate');
      return null;
    });
    const delayMs = Math.max(RENEWAL_QUERY_MS.min, info?.retryAfterMs ?? RENEWAL_QUERY_MS.default);
    nextQuery = { certPem, atMs: clock.monotonic() + delayMs };
    if (info === null || info.renewAtMs === certificate.renewAtMs) return;
    await store.change(({ state }) => {
      if (state.certificate?.certPem !== certPem) return null;
      return { state: { ...state, certificate: { ...state.certificate, renewAtMs: info.renewAtMs } } };
    }, signal);
  };

  let lastCheck: { readonly edit: string | undefined; readonly atMs: number } | null = null;
  const order = async (): Promise<void> => {
    if (stored === null) return;
    const { config } = stored;
    const isStale = problems.has('client') && clock.monotonic() - (lastCheck?.atMs ?? 0) > RECHECK_CLIENT_MS;
    if (isStale || lastCheck?.edit !== config?.edit) {
      await attempt('client', () => config && acme.requireInstalled(config.settings.dns?.provider, signal));
      lastCheck = { edit: config?.edit, atMs: clock.monotonic() };
      publishHealth();
    }
    // A replica without the client or the cluster key leaves the order to the others.
    if (problems.has('client') || context.clusterKey() === null || !gate.isOpen()) return;
    if (stored.isOrdering) return;
    if (!isOrderDue(orderDeps, stored)) return queryRenewalTime(stored);
    await gate.during(signal, (pass) => orderIfDue(orderDeps, pass));
  };

  return {
    requirePort: listener.requireAvailable,
    start: (): void => {
      const options = { everyMs: INTERVAL_MS, signal, logger, clock };
      const until = context.observer.changes;
      const isConfigured = (): boolean => (stored?.config ?? null) !== null;
      const orders = runLoop({ ...options, name: 'ACME orders', pause: { until, unless: isConfigured }, run: order });
      const records = runLoop({
        ...options,
        name: 'ACME certificate',
        pause: { until, unless: () => problems.size > 0 },
        wake: watchForWakeUps(etcd, { prefix: keys.acme, signal }),
        run: () => applyRecords().then(orders.wake),
      });
      void records.done.then(listener.close);
    },
  };
};

const unreadableSettingsError = (): AppError =>
  new AppError('RECORD_UNREADABLE', {
    message: 'the stored ACME settings are unreadable',
    hint: advice`Save the settings again with ${step('set-up-acme')}.`,
  });

const unreadableUploadError = (): AppError =>
  new AppError('RECORD_UNREADABLE', {
    message: 'the uploaded certificate is unreadable',
    hint: advice`Upload it again with ${step('upload-certificate')}.`,
  });
