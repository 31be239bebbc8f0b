/**
 * The certificates for the loopback connection between a daemon and its own etcd. A dedicated CA signs one server and
 * one client certificate. Its key is then discarded, so no other client can ever get a certificate.
 */
import { X509Certificate } from 'node:crypto';
import { mkdir } from 'node:fs/promises';
import { isIP } from 'node:net';
import { join } from 'node:path';
import { tryOrNull } from '@quorate/core/errors/attempt';
import { readFileIfExists, writeFileAtomic, writeFilesAtomic } from '@quorate/kit/atomic-file';
import { matchesPrivateKey } from './ca';
import { buildCertificate, type CertificateSpec, canonicalHost } from './certificate-builder';
import { isSignedBy, validityAt } from './chain';
import { generateKey } from './keys';

const RENEW_BEFORE_MS = 30 * 24 * 3_600_000;
/**
 * These certificates are backdated by ten years and valid for a hundred. etcd reads the CA only at startup, so they can
 * be renewed only when the replica restarts. They never leave this host, so a short validity would protect nothing, and
 * they must stay valid even if the clock is wrong or is changed later.
 */
const TEN_YEARS_MS = 3_652 * 24 * 3_600_000;
const HUNDRED_YEARS_MS = 10 * TEN_YEARS_MS;

export type ClientPkiFiles = {
  readonly caFile: string;
  readonly server: { readonly certFile: string; readonly keyFile: string };
  readonly client: { readonly certFile: string; readonly keyFile: string };
};

/**
 * Ensures that the certificates and keys exist, match each other, cover the hosts and are valid for 30 more days.
 * Otherwise all of them are replaced. Call this before etcd starts.
 *
 * @param options - `hosts` are the loopback hosts of etcd's client listener. `now` returns Unix milliseconds.
 */
export const ensureClientPki = async (options: {
  readonly dir: string;
  readonly hosts: readonly string[];
  readonly now?: () => number;
}): Promise<ClientPkiFiles> => {
  const files = clientPkiFiles(options.dir);
  const nowMs = (options.now ?? Date.now)();
  await mkdir(options.dir, { recursive: true, mode: 0o700 });
  if (!(await isValidSet(files, options.hosts, nowMs))) await createSet(files, options.hosts, nowMs);
  return files;
};

/** Returns the paths of the etcd client certificates and keys in a PKI directory. */
export const clientPkiFiles = (dir: string): ClientPkiFiles => ({
  caFile: join(dir, 'client-ca.crt'),
  server: { certFile: join(dir, 'client-server.crt'), keyFile: join(dir, 'client-server.key') },
  client: { certFile: join(dir, 'client.crt'), keyFile: join(dir, 'client.key') },
});

const createSet = async (files: ClientPkiFiles, hosts: readonly string[], nowMs: number): Promise<void> => {
  const [caKey, serverKey, clientKey] = await Promise.all([generateKey(), generateKey(), generateKey()]);
  const sign = (
    commonName: string,
    publicKeyPem: string,
    overrides: Pick<CertificateSpec, 'issuerCertPem' | 'use'>,
  ): Promise<string> =>
    buildCertificate({
      subject: [{ name: 'commonName', value: commonName }],
      publicKeyPem,
      issuerKeyPem: caKey.keyPem,
      nowMs,
      validForMs: HUNDRED_YEARS_MS,
      backdateMs: TEN_YEARS_MS,
      ...overrides,
    });
  const caPem = await sign('Quorate etcd client CA', caKey.publicKeyPem, { issuerCertPem: null, use: { kind: 'ca' } });
  // etcd's gRPC gateway connects to the client listener with the server certificate, so it needs both usages.
  const serverPem = await sign('etcd', serverKey.publicKeyPem, {
    issuerCertPem: caPem,
    use: { kind: 'leaf', server: true, client: true, hosts },
  });
  const clientPem = await sign('quorated', clientKey.publicKeyPem, {
    issuerCertPem: caPem,
    use: { kind: 'leaf', server: false, client: true, hosts: [] },
  });
  await writeFilesAtomic([
    [files.server.keyFile, serverKey.keyPem],
    [files.server.certFile, serverPem],
    [files.client.keyFile, clientKey.keyPem],
    [files.client.certFile, clientPem],
  ]);
  // Write the CA last. Until it matches the leaves, the set is invalid and the next start creates it again.
  await writeFileAtomic(files.caFile, caPem);
};

const isValidSet = async (files: ClientPkiFiles, hosts: readonly string[], nowMs: number): Promise<boolean> => {
  const ca = await readCertificate(files.caFile);
  const server = await readCertificate(files.server.certFile);
  const client = await readCertificate(files.client.certFile);
  if (ca === null || server === null || client === null) return false;
  const keys = [await readFileIfExists(files.server.keyFile), await readFileIfExists(files.client.keyFile)];
  return (
    [ca, server, client].every(
      (certificate) =>
        isSignedBy(certificate, ca) &&
        validityAt(certificate, nowMs) === 'valid' &&
        Date.parse(certificate.validTo) - nowMs >= RENEW_BEFORE_MS,
    ) &&
    [server, client].every((certificate, i) => matchesPrivateKey(certificate, keys[i] ?? '')) &&
    hosts
      .map(canonicalHost)
      .every(
        (host) =>
          (isIP(host) === 0 ? server.checkHost(host, { subject: 'never' }) : server.checkIP(host)) !== undefined,
      )
  );
};

const readCertificate = async (file: string): Promise<X509Certificate | null> => {
  const pem = await readFileIfExists(file);
  return tryOrNull(() => (pem === null ? null : new X509Certificate(pem)));
};
