// Runs one ACME order under the cluster-wide lock, and stores its result.

import { X509Certificate } from 'node:crypto';
import {
  type AcmeSettingsRecord,
  type AcmeStateRecord,
  getRetryDelayMs,
  planNextOrderMs,
} from '@quorate/core/acme/records';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { formatTime } from '@quorate/core/text/format';
import type { ExternalPass } from '@quorate/kit/external-gate';
import { randomHex } from '@quorate/kit/ids';
import type { KeyAndCert } from '@quorate/pki/types';
import type { ServiceContext } from '../../../platform/context';
import { keys } from '../../../platform/store/keys';
import { type EtcdLock, tryLock } from '../../../platform/store/lock';
import type { AcmeClient } from './certbot';
import { decryptSecrets, requireCipher, unlessUndecryptable } from './settings';
import { ACME_CONTEXTS, type AcmeStore, type StoredAcme } from './store';

export type OrderContext = Pick<ServiceContext, 'clock' | 'clusterKey' | 'etcd' | 'gate' | 'logger' | 'self'> & {
  readonly events: Pick<ServiceContext['events'], 'record'>;
};
type OrderDeps = OrderContext & {
  readonly store: AcmeStore;
  readonly acme: AcmeClient;
  /** When this replica's own last failure allows another order, on the monotonic clock. `orderIfDue` updates it. */
  readonly backoff: { untilMs: number };
};

const LOCK_TTL_SECONDS = 30;
/** The interval for renewing the lock, and for noticing that the settings have changed. */
const KEEP_INTERVAL_MS = 1_000;
/** An order stops when its lock could not be renewed for this long, which is before another replica can acquire it. */
const KEEP_TIMEOUT_MS = 20_000;
/** An interrupted order may have been issued. Let's Encrypt issues five certificates per week for the same names. */
const MAX_UNFINISHED_ORDERS = 3;
const MAX_SAVE_ATTEMPTS = 30;

/** Returns true if ACME is configured and the time of this replica's next order has come. */
export const isOrderDue = (
  { clock, backoff }: Pick<OrderDeps, 'backoff' | 'clock'>,
  { config, state }: StoredAcme,
): boolean => {
  // Replicas whose clocks disagree would otherwise retry each other's failures without any delay.
  if (state.failure !== null && state.failure.retryAtMs !== 0 && clock.monotonic() < backoff.untilMs) return false;
  const nowMs = clock.now();
  return config !== null && planNextOrderMs(config.settings, state, nowMs) <= nowMs;
};

/**
 * Orders a certificate if one is due and no other replica holds the lock. A failed order is stored and not thrown.
 * An order that is interrupted by a lost lock or a shutdown is only counted.
 *
 * @throws The errors of etcd.
 */
export const orderIfDue = async (deps: OrderDeps, pass: ExternalPass): Promise<void> => {
  const by = `${deps.self().name}/${randomHex(8)}`;
  const lock = await tryLock(deps.etcd, { key: keys.acmeLock, ttlSeconds: LOCK_TTL_SECONDS, by }, pass);
  if (lock === null) return;
  const stopped = new AbortController();
  try {
    // Another replica may have finished the order after this replica last read the records.
    const stored = await deps.store.read(pass);
    if (stored.config === null || !isOrderDue(deps, stored)) return;
    const { config, state } = stored;
    const signal = AbortSignal.any([pass, stopped.signal]);
    void waitUntilObsolete(deps, { lock, edit: config.edit }, signal).then(() =>
      stopped.abort(new AppError('CANCELLED', { message: 'the ACME order is no longer required' })),
    );
    await runOrder(deps, { config, state }, deps.gate.pass(signal)).catch((error: unknown) => {
      if (!signal.aborted) throw error;
    });
  } finally {
    stopped.abort();
    await lock.release();
  }
};

/** Renews the lock, and resolves when it is lost, the settings change or the signal aborts. Never rejects. */
const waitUntilObsolete = async (
  { clock, store }: OrderDeps,
  { lock, edit }: { readonly lock: EtcdLock; readonly edit: string },
  signal: AbortSignal,
): Promise<void> => {
  for (let keptAtMs = clock.monotonic(); !signal.aborted && clock.monotonic() - keptAtMs < KEEP_TIMEOUT_MS;) {
    try {
      await clock.sleep(KEEP_INTERVAL_MS, signal);
      const startedAtMs = clock.monotonic();
      if (!(await lock.keep(signal))) return;
      keptAtMs = startedAtMs;
      if ((await store.readLocal(signal)).config?.edit !== edit) return;
    } catch {
      // A leader election must not cancel an order, because CAs limit the number of orders.
    }
  }
};

const runOrder = async (
  deps: OrderDeps,
  { config, state }: { readonly config: AcmeSettingsRecord; readonly state: AcmeStateRecord },
  pass: ExternalPass,
): Promise<void> => {
  const { acme, clock, logger, store } = deps;
  const { directoryUrl, domains } = config.settings;
  // A leader election must not discard a result, because CAs limit the number of orders.
  const save = async (update: (current: AcmeStateRecord) => Partial<AcmeStateRecord>): Promise<boolean> => {
    const decide = (stored: StoredAcme) =>
      stored.config?.edit === config.edit ? { state: { ...stored.state, ...update(stored.state) } } : null;
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await store.change(decide, pass);
      } catch (error) {
        if (attempt === MAX_SAVE_ATTEMPTS) throw error;
        await clock.sleep(KEEP_INTERVAL_MS, pass);
      }
    }
  };
  const encrypt = (text: string, context: string): string => requireCipher(deps).encrypt(text, context);
  const obtain = async (account: AcmeStateRecord['account']): Promise<KeyAndCert> => {
    const cipher = requireCipher(deps);
    const order = { settings: config.settings, secrets: decryptSecrets(config, cipher) };
    const data = account && unlessUndecryptable(() => cipher.decrypt(account.ciphertext, ACME_CONTEXTS.account));
    if (data !== null)
      return acme.issue(order, data.toString('utf8'), pass).catch((error: unknown) => {
        if (toAppError(error).data['isAccountUnknown'] === true) return obtain(null);
        throw error;
      });
    const created = await acme.register(order, pass);
    // The account is stored first, because the other replicas need its thumbprint to respond to challenges.
    const ciphertext = encrypt(created.data, ACME_CONTEXTS.account);
    await save(() => ({ account: { thumbprint: created.thumbprint, ciphertext } }));
    return acme.issue(order, created.data, pass);
  };

  const replica = deps.self().name;
  const fail = async (message: string, unfinishedOrders: number): Promise<void> => {
    logger.warn({ directoryUrl, domains, reason: message }, 'failed to order an ACME certificate');
    const attempts = (state.failure?.attempts ?? 0) + 1;
    const atMs = Math.round(clock.now());
    const delayMs = getRetryDelayMs(attempts);
    deps.backoff.untilMs = clock.monotonic() + delayMs;
    await save(() => ({ unfinishedOrders, failure: { message, atMs, replica, attempts, retryAtMs: atMs + delayMs } }));
  };

  const { unfinishedOrders = 0 } = state;
  // Each retry after this failure gets one order.
  if (unfinishedOrders >= MAX_UNFINISHED_ORDERS)
    return fail('the last orders were interrupted, for example by restarts or a loss of quorum', unfinishedOrders - 1);
  if (!(await save(() => ({ unfinishedOrders: unfinishedOrders + 1 })))) return;
  logger.info({ directoryUrl, domains }, 'ordering an ACME certificate');
  const result = await obtain(state.account).catch(toAppError);
  pass.throwIfAborted();
  if (result instanceof AppError) return fail(result.message, 0);
  const nowMs = Math.round(clock.now());
  const { validFrom, validTo } = new X509Certificate(result.certPem);
  const times = { notBeforeMs: Date.parse(validFrom), notAfterMs: Date.parse(validTo), orderedAtMs: nowMs };
  const ciphertext = encrypt(result.keyPem, ACME_CONTEXTS.key);
  const wasSuggested = (state.certificate?.renewAtMs ?? Number.POSITIVE_INFINITY) <= nowMs;
  const isSaved = await save(({ renewal }) => ({
    certificate: { certPem: result.certPem, ciphertext, directoryUrl, domains, ...times, wasSuggested },
    failure: null,
    unfinishedOrders: 0,
    renewal: renewal && { ...renewal, isPending: false },
  }));
  if (!isSaved) return;
  const detail = `Ordered by ${replica}, valid until ${formatTime(new Date(validTo).toISOString())}`;
  deps.events.record({ type: 'certificates.acme-issued', subject: domains[0] ?? '', detail });
};
