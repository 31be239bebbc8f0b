import { DAY_MS } from '@quorate/core/units';
import { buildCertificate } from '@quorate/pki/certificate-builder';
import { generateKey } from '@quorate/pki/keys';

/** Creates a CA, and a certificate for a server or client on the loopback address. It is valid for a day from `nowMs`. */
export const createCertificates = async (commonName: string, nowMs = Date.now()) => {
  const [caKey, key] = await Promise.all([generateKey(), generateKey()]);
  const common = { issuerKeyPem: caKey.keyPem, nowMs, validForMs: DAY_MS, backdateMs: DAY_MS };
  const caPem = await buildCertificate({
    ...common,
    subject: [{ name: 'commonName', value: `CA of ${commonName}` }],
    publicKeyPem: caKey.publicKeyPem,
    issuerCertPem: null,
    use: { kind: 'ca' },
  });
  const certPem = await buildCertificate({
    ...common,
    subject: [{ name: 'commonName', value: commonName }],
    publicKeyPem: key.publicKeyPem,
    issuerCertPem: caPem,
    use: { kind: 'leaf', server: true, client: true, hosts: ['localhost', '127.0.0.1'] },
  });
  return { caPem, certPem, keyPem: key.keyPem };
};
