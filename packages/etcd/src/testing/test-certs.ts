import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';

export type TestCerts = {
  readonly caFile: string;
  readonly certFile: string;
  readonly keyFile: string;
  readonly caPem: string;
  readonly certPem: string;
  readonly keyPem: string;
};

/**
 * Creates one self-signed certificate that serves as the CA, server, client and peer certificate. It uses the openssl
 * command, so that these tests do not depend on the pki package.
 */
export const createTestCerts = (
  directory: string,
  options: { readonly commonName: string; readonly addresses: readonly string[] },
): TestCerts => {
  const certFile = join(directory, 'etcd.crt');
  const keyFile = join(directory, 'etcd.key');
  const names = [
    'DNS:localhost',
    ...[...new Set(['127.0.0.1', ...options.addresses])].map((address) => `IP:${address}`),
  ];
  const key = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes', '-keyout', keyFile];
  const subject = ['-subj', `/CN=${options.commonName}`, '-addext', `subjectAltName=${names.join(',')}`];
  execFileSync('openssl', ['req', '-x509', ...key, '-out', certFile, '-days', '2', ...subject], {
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  const certPem = readFileSync(certFile, 'utf8');
  return { caFile: certFile, certFile, keyFile, caPem: certPem, certPem, keyPem: readFileSync(keyFile, 'utf8') };
};
