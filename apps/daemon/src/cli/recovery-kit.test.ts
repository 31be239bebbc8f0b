import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { loadOrCreateClusterCa } from '@quorate/pki/ca-files';
import { loadOrCreateClusterKey } from '@quorate/pki/cluster-key';
import { encryptKit } from '@quorate/pki/recovery-kit';
import { kitContent } from '@quorate/pki/testing/kit-content';
import { expect, it, onTestFinished, vi } from 'vitest';
import { recoveryKitCommand } from './recovery-kit';

it('explains how to attach the replicated storage, and extracts its key without printing it', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-kit-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  const ca = await loadOrCreateClusterCa({ certFile: join(dir, 'ca.crt'), keyFile: join(dir, 'ca.key') });
  const { text: clusterKey } = await loadOrCreateClusterKey(join(dir, 'key'));
  const monitors = ['10.0.0.1', '10.0.0.2'];
  const storage = { fsid: 'f', storagePool: 'ceph', cephPool: 'vms', monitors, user: 'quorate', key: 'AQ-secret' };
  const content = { ...kitContent, caCert: ca.certPem, caKey: ca.keyPem ?? '', clusterKey, storage };
  await writeFile(join(dir, 'kit.age'), await encryptKit(content, { passphrase: 'herons', workFactor: 2 }));
  await writeFile(join(dir, 'passphrase'), 'herons');
  const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  onTestFinished(() => write.mockRestore());

  const open = ['open', join(dir, 'kit.age'), '--passphrase-file', join(dir, 'passphrase')];
  await recoveryKitCommand().parseAsync([...open, '--to', join(dir, 'out')], { from: 'user' });
  await recoveryKitCommand().parseAsync([...open, '--json'], { from: 'user' });

  const output = write.mock.calls.map(([text]) => text).join('');
  expect(output).toContain('quorate storage enable --attach --pool ceph');
  expect(output).toContain('--ceph-pool vms --monitor 10.0.0.1,10.0.0.2 --ceph-user quorate');
  expect(output).toContain('"fsid":"f"');
  expect(output).not.toContain(storage.key);
  expect(await readFile(join(dir, 'out', 'ceph-client.key'), 'utf8')).toBe('AQ-secret\n');
});
