/** The ACME service, which orders and renews the certificate of the public listener. See DESIGN.md in this directory. */

import { type AcmeStateRecord, planNextOrderMs } from '@quorate/core/acme/records';
import { ACME_CERTIFICATE_NAME, type AcmeStatus, type SetAcmeInput } from '@quorate/core/api/acme';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { requireConditions, toEtag } from '../../../platform/store/write-conditions';
import type { AcmeClient } from './certbot';
import { type AcmeLoopsContext, createAcmeLoops } from './loops';
import { describeSharedCertificate } from './served-certificate';
import { findRejection, isSameAccount, requireAccepted, requireCipher, resolveSettings } from './settings';
import { ACME_CONTEXTS, createAcmeStore, type StoredAcme } from './store';

/** Creates the service. Nothing is ordered or served until `follow` is called. */
export const createAcmeService = (context: AcmeLoopsContext, acme: AcmeClient) => {
  const store = createAcmeStore(context.etcd);
  const loops = createAcmeLoops(context, { store, acme });
  const get = async (signal: AbortSignal): Promise<AcmeStatus> => {
    const stored = await store.read(signal);
    return { ...toStatus(stored, context), rejection: findRejection(context, stored, 'acme')?.message };
  };
  return {
    follow: loops.start,
    get,

    /**
     * Replaces the settings. A certificate is ordered in the background if the domains or the CA have changed, or if
     * the last order failed.
     *
     * @throws AppError `INVALID_INPUT`, `ACME_CLIENT_MISSING`, `ACME_PORT_UNAVAILABLE`, `CLUSTER_KEY_MISSING`,
     *   `STALE_EDIT`, or `CONFLICT` if a certificate is uploaded.
     */
    set: async ({ ifMatch, ifNoneMatch, ...input }: SetAcmeInput, mutation: AuditedMutationContext) => {
      const { actor, audit, idempotency, signal } = mutation;
      const cipher = requireCipher(context);
      const id = idempotency.seed('acme').toString('hex', 0, 8);
      const resolve = (before: StoredAcme['config']) => {
        const current = before && { etag: toEtag(before.edit) };
        const hint = 'Edit the existing settings instead.';
        if (before?.edit !== id)
          requireConditions({ ifMatch, ifNoneMatch }, { subject: 'the ACME configuration', current, hint });
        return resolveSettings(input, before, cipher);
      };
      const initial = await store.read(signal);
      resolve(initial.config);
      requireAccepted(context, initial, 'acme');
      await acme.requireInstalled(input.dns?.provider, signal);
      if (input.dns === undefined) await loops.requirePort();
      await store.change((stored) => {
        requireAccepted(context, stored, 'acme');
        const { config: before, state } = stored;
        const { settings, secrets, isChanged } = resolve(before);
        audit.change({ target: ACME_CERTIFICATE_NAME, before: before?.settings, after: settings });
        // A user who has fixed the cause and repeats the command must not get the earlier error.
        if (!isChanged) return state.failure === null || before?.edit === id ? null : requestOrder(state, id);
        const config = {
          ...(before ?? { createdBySet: actor.manifestSet }),
          v: 1 as const,
          edit: id,
          settings,
          ciphertext: cipher.encrypt(JSON.stringify(secrets), ACME_CONTEXTS.settings),
          updatedBy: actor.name,
        };
        const account = before !== null && isSameAccount(before.settings, settings) ? state.account : null;
        return { config, state: { ...state, account, failure: null, unfinishedOrders: 0 } };
      }, signal);
      return get(signal);
    },

    /**
     * Requests an order now, even if the certificate is not due or a failed order is waiting for its retry.
     *
     * @throws AppError `NOT_FOUND` if ACME is not configured, or `CLONE_SUSPENDED`.
     */
    renew: async ({ audit, idempotency, signal }: AuditedMutationContext) => {
      context.gate.pass(signal);
      const id = idempotency.seed('acme').toString('hex', 0, 8);
      await store.change(({ config, state }) => {
        if (config === null) throw notConfiguredError();
        return requestOrder(state, id);
      }, signal);
      audit.change({ target: ACME_CERTIFICATE_NAME });
      return get(signal);
    },

    /**
     * Deletes the settings, the account key and the certificate, without revoking it. A running order is stopped.
     *
     * @throws AppError `NOT_FOUND` if ACME is not configured and the request is not a retry.
     */
    delete: async ({ audit, idempotency, signal }: AuditedMutationContext) => {
      const isDeleted = await store.change(({ config, isUnreadable }) => {
        audit.change({ target: ACME_CERTIFICATE_NAME, before: config?.settings });
        return config !== null || isUnreadable ? 'delete' : null;
      }, signal);
      if (!isDeleted && !idempotency.isRetry) throw notConfiguredError();
      return get(signal);
    },
  };
};
export type AcmeService = ReturnType<typeof createAcmeService>;

/** Returns the change that makes an order due, or null if the request with this ID has already done so. */
const requestOrder = (state: AcmeStateRecord, id: string) => {
  if (state.renewal?.id === id) return null;
  const failure = state.failure && { ...state.failure, retryAtMs: 0 };
  return { state: { ...state, failure, unfinishedOrders: 0, renewal: { id, isPending: true } } };
};

const toStatus = ({ config, state, isOrdering }: StoredAcme, { clock, gate }: AcmeLoopsContext): AcmeStatus => {
  const certificate = describeSharedCertificate(state.certificate, 'acme');
  if (config === null) return { phase: 'off', settings: null, certificate, nextOrderAt: null, failure: null };
  const { failure } = state;
  const nextOrderMs = planNextOrderMs(config.settings, state, clock.now());
  const isDue = nextOrderMs <= clock.now();
  const getPhase = (): AcmeStatus['phase'] => {
    if (!isDue) return failure === null ? 'valid' : 'failed';
    if (isOrdering) return 'ordering';
    return gate.isKnown() && !gate.isOpen() ? 'suspended' : 'pending';
  };
  return {
    phase: getPhase(),
    settings: config.settings,
    certificate,
    nextOrderAt: isDue ? null : new Date(nextOrderMs).toISOString(),
    failure: failure && {
      message: failure.message,
      at: new Date(failure.atMs).toISOString(),
      replica: failure.replica,
      attempts: failure.attempts,
    },
    etag: toEtag(config.edit),
  };
};

const notConfiguredError = (): AppError =>
  new AppError('NOT_FOUND', {
    message: 'ACME is not configured',
    hint: advice`Configure it with ${step('set-up-acme')}.`,
  });
