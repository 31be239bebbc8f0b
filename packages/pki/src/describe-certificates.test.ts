import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { loadOrCreateClusterCa } from './ca-files';
import { describeCertificates } from './describe-certificates';
import { ensureLeaves } from './leaf-files';

let dir: string;
beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-certs-'));
});
afterAll(() => rm(dir, { recursive: true, force: true }));

it('reports the use, names, hosts and dates of each certificate, and omits missing or corrupt files', async () => {
  const caCertFile = join(dir, 'ca.crt');
  const ca = await loadOrCreateClusterCa({ certFile: caCertFile, keyFile: join(dir, 'ca.key') });
  const pkiDir = join(dir, 'pki');
  await mkdir(pkiDir);
  await ensureLeaves({
    dir: pkiDir,
    ca,
    clusterId: ca.clusterId,
    generation: 1,
    memberName: 'n1',
    hosts: ['10.0.0.1', 'n1.example'],
  });
  await writeFile(join(pkiDir, 'client.crt'), 'nothing of the kind');

  const certificates = await describeCertificates({ pkiDir, caCertFile, publicCertFile: join(dir, 'missing.pem') });

  expect(certificates.map(({ use }) => use)).toEqual(['cluster-ca', 'issuing-ca', 'peer', 'replica', 'server']);
  expect(certificates[0]).toMatchObject({
    subject: 'Quorate cluster CA',
    fingerprint: ca.fingerprint,
    isRenewed: false,
  });
  expect(certificates[4]).toMatchObject({ subject: 'n1', issuer: 'Quorate issuing CA', isRenewed: true });
  expect(certificates[4]?.hosts).toEqual(expect.arrayContaining(['10.0.0.1', 'n1.example']));
  expect(Date.parse(certificates[4]?.notAfter ?? '') - Date.parse(certificates[4]?.notBefore ?? '')).toBeGreaterThan(
    120 * 86_400_000,
  );
});
