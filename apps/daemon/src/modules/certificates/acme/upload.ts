// Stores the certificate that an administrator uploads. The ACME loop of each replica then serves it.

import { ACME_CERTIFICATE_NAME } from '@quorate/core/api/acme';
import type { CertificateUpload, UploadedCertificate } from '@quorate/core/api/certificates';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { describeChain } from '@quorate/pki/describe-certificates';
import type { ServiceContext } from '../../../platform/context';
import type { Parsing } from '../../../platform/parsing/service';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { requireConditions } from '../../../platform/store/write-conditions';
import { describeSharedCertificate } from './served-certificate';
import { findRejection, requireAccepted, requireCipher } from './settings';
import { ACME_CONTEXTS, createAcmeStore, type StoredAcme } from './store';

export const createUploadService = (
  context: Pick<ServiceContext, 'clock' | 'clusterKey' | 'config' | 'etcd'>,
  parsing: Pick<Parsing, 'open'>,
) => {
  const store = createAcmeStore(context.etcd);
  return {
    get: async (signal: AbortSignal): Promise<UploadedCertificate> => {
      const stored = await store.read(signal);
      return { ...toStatus(stored.uploaded), rejection: findRejection(context, stored, 'upload')?.message };
    },

    /**
     * Validates the files, and replaces the uploaded certificate.
     *
     * @throws AppError `CERTIFICATE_PASSWORD_WRONG`, `CERTIFICATE_UNUSABLE`, `CONFLICT` if ACME is configured,
     *   `INVALID_INPUT` if TLS is off, `STALE_EDIT`, or `CLUSTER_KEY_MISSING`.
     */
    set: async ({ ifMatch, ifNoneMatch, ...input }: CertificateUpload, mutation: AuditedMutationContext) => {
      const { actor, audit, idempotency, signal } = mutation;
      requireAccepted(context, await store.read(signal), 'upload');
      // An idle daemon does not load node-forge.
      const { certificateUploadParser } = await import('@quorate/pki/certificate-upload');
      const { certPem, keyPem, warnings } = await parsing
        .open(actor, signal)
        .parse(certificateUploadParser, { ...input, nowMs: context.clock.now() })
        .catch((error: unknown) => {
          if (!isAppError(error, 'INVALID_INPUT')) throw error;
          const hint = 'Export it again as PEM, or with fewer iterations of the key derivation.';
          throw new AppError('CERTIFICATE_UNUSABLE', { message: error.message, hint });
        });
      const ciphertext = requireCipher(context).encrypt(keyPem, ACME_CONTEXTS.key);
      const uploaded = { v: 1 as const, certPem, ciphertext };
      const status = toStatus(uploaded);
      await store.change((stored) => {
        requireAccepted(context, stored, 'upload');
        const current = stored.uploaded === 'unreadable' ? null : stored.uploaded;
        const target = { subject: 'an uploaded certificate', current: current && {}, hint: 'Replace it instead.' };
        if (!idempotency.isRetry || current?.certPem !== certPem) requireConditions({ ifMatch, ifNoneMatch }, target);
        audit.change({ target: ACME_CERTIFICATE_NAME, before: toStatus(stored.uploaded), after: status });
        return { uploaded };
      }, signal);
      return { ...status, warnings: [...(status.warnings ?? []), ...warnings] };
    },

    /** @throws AppError `NOT_FOUND` if no certificate is uploaded and the request is not a retry. */
    delete: async ({ audit, idempotency, signal }: AuditedMutationContext) => {
      const isDeleted = await store.change(({ uploaded }) => {
        audit.change({ target: ACME_CERTIFICATE_NAME, before: toStatus(uploaded) });
        return uploaded === null ? null : { uploaded: null };
      }, signal);
      if (isDeleted || idempotency.isRetry) return toStatus(null);
      throw new AppError('NOT_FOUND', {
        message: 'no certificate is uploaded',
        hint: advice`To delete an ACME certificate, run ${step('delete-certificate', null, '--acme')}.`,
      });
    },
  };
};
export type UploadService = ReturnType<typeof createUploadService>;

const toStatus = (uploaded: StoredAcme['uploaded']): UploadedCertificate =>
  uploaded === null || uploaded === 'unreadable'
    ? { certificate: null }
    : { certificate: describeSharedCertificate(uploaded, 'uploaded'), ...describeChain(uploaded.certPem) };
