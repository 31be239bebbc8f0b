// Validates the ACME settings, and separates them from their secrets, which are stored encrypted.

import { X509Certificate } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import type { AcmeSettingsRecord } from '@quorate/core/acme/records';
import type { AcmeSettings } from '@quorate/core/api/acme';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { splitPemCertificates } from '@quorate/pki/chain';
import type { SecretCipher } from '@quorate/pki/secret-cipher';
import * as z from 'zod';
import type { ServiceContext } from '../../../platform/context';
import { ACME_CONTEXTS, type StoredAcme } from './store';

// @stored encrypted/acme-secrets
export const SecretsSchema = z.object({ dns: z.string().nullable(), eab: z.string().nullable() });
/** The secrets of the DNS provider and of the external account binding. Null means that the feature is not used. */
export type AcmeSecrets = z.infer<typeof SecretsSchema>;

/** @throws AppError `CLUSTER_KEY_MISSING` if this replica has not received the cluster key. */
export const requireCipher = ({ clusterKey }: Pick<ServiceContext, 'clusterKey'>): SecretCipher => {
  const key = clusterKey();
  if (key !== null) return key.cipher;
  throw new AppError('CLUSTER_KEY_MISSING', { message: 'this host does not have the cluster key yet' });
};

/** Returns the error for any certificate from this source: TLS is off on this host, or the other source is in use. */
export const findRejection = (
  { config }: Pick<ServiceContext, 'config'>,
  stored: StoredAcme,
  source: 'acme' | 'upload',
): AppError | null => {
  if (config.listeners.public.tls === 'off')
    return new AppError('INVALID_INPUT', {
      message: 'this host cannot serve a certificate, because listeners.public.tls is off',
      hint: 'Set listeners.public.tls to auto, or configure the certificate in the reverse proxy.',
    });
  if (source === 'acme' && stored.uploaded !== null)
    return new AppError('CONFLICT', {
      message: 'ACME cannot be configured while a certificate is uploaded',
      hint: advice`Delete the uploaded certificate first, with ${step('delete-certificate')}.`,
    });
  if (source === 'upload' && (stored.config !== null || stored.isUnreadable))
    return new AppError('CONFLICT', {
      message: 'a certificate cannot be uploaded while ACME is configured',
      hint: advice`Delete the ACME certificate first, with ${step('delete-certificate', null, '--acme')}.`,
    });
  return null;
};

/** Throws the error of `findRejection`, if there is one. */
export const requireAccepted = (...request: Parameters<typeof findRejection>): void => {
  const rejection = findRejection(...request);
  if (rejection !== null) throw rejection;
};

/** @throws AppError `DECRYPTION_FAILED` if the cipher does not have the right key. */
export const decryptSecrets = ({ ciphertext }: AcmeSettingsRecord, cipher: SecretCipher): AcmeSecrets =>
  SecretsSchema.parse(JSON.parse(cipher.decrypt(ciphertext, ACME_CONTEXTS.settings).toString('utf8')));

/** Returns the result of `decrypt`, or null if the secret was encrypted with a key that the cluster has lost. */
export const unlessUndecryptable = <T>(decrypt: () => T): T | null => {
  try {
    return decrypt();
  } catch (error) {
    if (isAppError(error, 'DECRYPTION_FAILED')) return null;
    throw error;
  }
};

/**
 * Validates a request and fills in the stored secrets that it omits. A secret is kept only for the same server and
 * key, so that an edit cannot send it to another host.
 *
 * @returns `settings` without secrets, and whether the request differs from `before`.
 * @throws AppError `INVALID_INPUT` if the fields contradict each other or a secret is missing.
 */
export const resolveSettings = (input: AcmeSettings, before: AcmeSettingsRecord | null, cipher: SecretCipher) => {
  validateDomains(input);
  if (input.directoryCa !== undefined) validateCertificates(input.directoryCa);
  // The round trip removes the undefined fields, so that the result equals what is read back from etcd.
  const settings: AcmeSettings = JSON.parse(
    JSON.stringify(input, (key, value) => (key === 'secret' ? undefined : value)),
  );
  const stored = before && unlessUndecryptable(() => decryptSecrets(before, cipher));
  const resolveSecret = (field: keyof AcmeSecrets, identify: (of: AcmeSettings) => unknown): string | null => {
    if (input[field] === undefined) return null;
    const isSameKey = before !== null && isDeepStrictEqual(identify(before.settings), identify(settings));
    return (
      input[field].secret ??
      (isSameKey ? stored?.[field] : null) ??
      throwInvalid(`${field}.secret: the secret is required, because none is stored for this server and key`)
    );
  };
  const secrets: AcmeSecrets = {
    dns: resolveSecret('dns', ({ dns }) => ({ ...dns, propagationSeconds: 0 })),
    eab: resolveSecret('eab', ({ directoryUrl, eab }) => [directoryUrl, eab]),
  };
  return { settings, secrets, isChanged: !isDeepStrictEqual([settings, secrets], [before?.settings, stored]) };
};

/** Returns true if an ACME account that was created for one of the settings also serves the other. */
export const isSameAccount = (a: AcmeSettings, b: AcmeSettings): boolean =>
  a.directoryUrl === b.directoryUrl && a.email === b.email && a.eab?.keyId === b.eab?.keyId;

const validateDomains = ({ domains, dns }: AcmeSettings): void => {
  const duplicate = domains.find((domain, index) => domains.indexOf(domain) !== index);
  if (duplicate !== undefined) throwInvalid(`domains: ${duplicate} is listed twice`);
  const wildcard = domains.find((domain) => domain.startsWith('*'));
  if (wildcard !== undefined && dns === undefined)
    throwInvalid(`domains: the wildcard ${wildcard} requires a DNS provider, because HTTP-01 cannot validate it`);
};

const validateCertificates = (text: string): void => {
  // All viewers can read this field.
  if (text.includes('PRIVATE KEY')) throwInvalid('directoryCa: must not contain a private key');
  try {
    if (splitPemCertificates(text).map((pem) => new X509Certificate(pem)).length > 0) return;
  } catch {
    // A corrupt certificate gets the same error as a missing one.
  }
  throwInvalid('directoryCa: must contain certificates in PEM format');
};

const throwInvalid = (message: string): never => {
  throw new AppError('INVALID_INPUT', { message, hint: 'Correct the field. The ACME settings were not changed.' });
};
