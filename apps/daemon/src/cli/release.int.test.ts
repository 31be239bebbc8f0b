import { cp, mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createClusterCa } from '@quorate/pki/ca';
import { createLeaf } from '@quorate/pki/leaf';
import { expect, it, onTestFinished } from 'vitest';
import { createHost, createQuoratedHarness } from './testing/quorated';

it('loads a module and starts a parser process after an upgrade has replaced the release', async () => {
  const quorated = await createQuoratedHarness();
  onTestFinished(quorated.remove);
  const installed = join(quorated.directory, 'installed');
  await cp(quorated.releaseDir, installed, { recursive: true, filter: (file) => !file.endsWith('.map') });
  const host = await createHost(quorated.directory, { name: 'n0', address: '127.0.24.171' });
  await writeFile(host.configFile, (await readFile(host.configFile, 'utf8')).replace(', tls: "off"', ''));
  await quorated.serve(host.configFile, {}, join(installed, 'quorated.mjs')).ready();

  // Half of the names disappear, and the others get content that cannot run.
  const { files } = JSON.parse(await readFile(join(installed, 'quorated.json'), 'utf8')) as { files: string[] };
  await rm(installed, { recursive: true });
  await mkdir(join(installed, 'lib'), { recursive: true });
  for (const file of files.filter((_, index) => index % 2 === 0)) await writeFile(join(installed, file), 'throw 1');

  const ca = await createClusterCa({ now: Date.now });
  const subject = { clusterId: ca.clusterId, generation: 1, memberName: 'n0', hosts: ['dashboard.test'] };
  const { certPem, keyPem } = await createLeaf(ca, { kind: 'server', ...subject });
  const upload = { files: [certPem, ca.certPem, keyPem].map((pem) => Buffer.from(pem).toString('base64')) };
  expect(JSON.stringify(await host.call('mutation', 'uploadedCertificate.set', upload))).toContain('dashboard.test');
});
