/**
 * Secrets in payloads, at the edges of the queue: sealed when a job or a schedule is written, opened for whoever runs it. In between a record holds the
 * payload as it is shown, so that no list, log, event or snapshot can tell more.
 */

import { AppError } from '@quorate/core/errors/app-error';
import { type Payload, splitPayload } from '@quorate/core/jobs/payload-secrets';
import type { ClusterKey } from '@quorate/pki/seal';

/** A payload as it is stored. */
export type KeptPayload = { readonly payload: Payload; readonly sealed?: string | undefined };
export type PayloadVault = {
  /** `marked`: fields that are secret as a whole. Throws INVALID_INPUT, CA_KEY_MISSING. */
  readonly keep: (kind: string, payload: Payload, marked?: readonly string[]) => KeptPayload;
  /** Whole again. Throws CA_KEY_MISSING, DECRYPTION_FAILED. */
  readonly open: (kind: string, kept: KeptPayload) => Payload;
};

type VaultDeps = {
  /** Null on a replica that has not received it. */
  readonly key: () => ClusterKey | null;
};

export const createPayloadVault = ({ key }: VaultDeps): PayloadVault => {
  const sealer = () => {
    const found = key();
    if (found === null)
      throw new AppError('CA_KEY_MISSING', {
        message: 'this replica does not have the cluster key yet, which is required to encrypt secrets in job payloads',
      });
    return found.sealer;
  };
  return {
    keep: (kind, payload, marked = []) => {
      const missing = marked.find((name) => !Object.hasOwn(payload, name));
      if (missing !== undefined)
        throw new AppError('INVALID_INPUT', {
          message: `the field ${JSON.stringify(missing)} is marked as secret but is missing from the payload`,
        });
      const { shown, secret, isBlank } = splitPayload({ kind, payload, marked });
      if (isBlank)
        throw new AppError('INVALID_INPUT', {
          message: 'the payload contains the redaction placeholder "…" instead of a secret value',
          hint: 'Provide the actual secret values. A schedule keeps its stored secrets only if the rest of its payload is unchanged.',
        });
      if (secret === null) return { payload };
      return { payload: shown, sealed: sealer().seal(JSON.stringify(secret), payloadContext(kind)) };
    },
    open: (kind, { payload, sealed }) =>
      sealed === undefined
        ? payload
        : { ...payload, ...(JSON.parse(sealer().open(sealed, payloadContext(kind)).toString('utf8')) as Payload) },
  };
};

/** Under this the secrets of a payload are sealed. */
export const payloadContext = (kind: string): string => `payload/${kind}`;

/** Of a queue without a cluster key: everything stays as it is. */
export const openVault: PayloadVault = {
  keep: (_kind, payload) => ({ payload }),
  open: (_kind, { payload }) => payload,
};
