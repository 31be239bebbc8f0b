/**
 * Holds the ACME or uploaded certificate that this replica's public listener presents. A copy with the encrypted key is
 * kept on disk, so that the listener has the certificate from its first connection and also without quorum.
 */
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createSecureContext, type SecureContext } from 'node:tls';
import type { Certificate } from '@quorate/core/api/certificates';
import type { AcmeHealth } from '@quorate/core/health/health-view';
import { removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import { describeCertificate } from '@quorate/pki/describe-certificates';
import * as z from 'zod';
import type { ServiceContext } from '../../../platform/context';
import { requireCipher } from './settings';
import { ACME_CONTEXTS } from './store';

// @stored data/pki/acme.json
export const EncryptedPairSchema = z.object({
  v: z.literal(1),
  certPem: z.string(),
  ciphertext: z.string(),
  use: z.enum(['acme', 'uploaded']).default('acme'),
});
type EncryptedPair = Omit<z.infer<typeof EncryptedPairSchema>, 'v'>;

/** Returns the API's description of a stored certificate, or null if there is none. */
export const describeSharedCertificate = (
  pair: Pick<EncryptedPair, 'certPem'> | null,
  use: EncryptedPair['use'],
): Certificate | null => describeCertificate(pair?.certPem ?? null, { use, isRenewed: use === 'acme' });

/** Loads the copy on disk, if there is a usable one. It also carries the ACME facts to the health checks. */
export const loadServedCertificate = (context: Pick<ServiceContext, 'clusterKey'> & { readonly pkiDir: string }) => {
  const file = join(context.pkiDir, 'acme.json');
  const load = ({ certPem, ciphertext, use }: EncryptedPair) => {
    const key = requireCipher(context).decrypt(ciphertext, ACME_CONTEXTS.key);
    return {
      certPem,
      use,
      leaf: new X509Certificate(certPem),
      tls: createSecureContext({ cert: certPem, key, ca: [] }),
    };
  };
  let served: ReturnType<typeof load> | null = null;
  let health: AcmeHealth | null = null;
  /** The contents of the file, or null if there is none. */
  let savedText: string | null = null;
  try {
    savedText = readFileSync(file, 'utf8');
    served = load(EncryptedPairSchema.parse(JSON.parse(savedText)));
  } catch {
    // The certificate is loaded from etcd after the start, which also replaces an unusable file.
    savedText &&= '';
  }
  return {
    /** Returns the certificate for a TLS server name, or null if the listener must use its default certificate. */
    select: (serverName: string): SecureContext | null =>
      // `checkHost` throws on a NUL character.
      /^[\w.-]+$/.test(serverName) && served?.leaf.checkHost(serverName) !== undefined ? served.tls : null,
    describe: (): Certificate | null => served && describeSharedCertificate(served, served.use),
    /** Returns the input of the expiry check. An ACME certificate has a check for failed renewals instead. */
    listUploaded: () =>
      served?.use === 'uploaded' ? [{ file: null, notAfter: new Date(served.leaf.validTo), isRenewed: false }] : [],
    /**
     * Presents this certificate to new connections, or none. Calls must not overlap.
     *
     * @throws AppError `DECRYPTION_FAILED` or `CLUSTER_KEY_MISSING`. The previous certificate is then kept.
     */
    replace: async (pair: EncryptedPair | null): Promise<void> => {
      const text = pair && JSON.stringify({ v: 1, certPem: pair.certPem, ciphertext: pair.ciphertext, use: pair.use });
      if (text === savedText && (served === null) === (pair === null)) return;
      served = pair && load(pair);
      await (text === null ? removeFile(file) : writeFileAtomic(file, text));
      savedText = text;
    },
    health: (): AcmeHealth | null => health,
    setHealth: (next: AcmeHealth | null): void => {
      health = next;
    },
  };
};
export type ServedCertificate = ReturnType<typeof loadServedCertificate>;
