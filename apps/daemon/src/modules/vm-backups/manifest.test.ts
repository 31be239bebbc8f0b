import { createClusterKey, parseClusterKey } from '@quorate/pki/cluster-key';
import { describe, expect, it } from 'vitest';
import { ManifestSchema } from '../resources/definitions/vm-backup';
import { decryptManifest, decryptPassword, encryptManifest, encryptPassword } from './manifest';
import { createBackupRecord } from './testing/backup-record';

const stored = createClusterKey();
const projectKey = { key: stored.key, project: 'default' };
const manifest = ManifestSchema.parse(createBackupRecord(1));
const text = encryptManifest(manifest, projectKey);

describe('the side files of a repository', () => {
  it('are readable after a rotation of the cluster key', () => {
    const rotated = { ...projectKey, key: parseClusterKey(`${createClusterKey().text}\n${stored.text}`, 'a test').key };
    expect(decryptManifest(text, rotated)).toEqual(manifest);
    expect(decryptPassword(encryptPassword('secret', projectKey), rotated)).toBe('secret');
  });

  it('report a manifest in the format of an earlier version as unsupported', () => {
    const outdated = stored.key.cipher.encrypt(JSON.stringify({ ...manifest, v: 2 }), 'vm-backup-manifest/default');
    expect(decryptManifest(outdated, projectKey)).toBe('unsupported');
  });

  it.each([
    ['plain text', JSON.stringify(manifest)],
    ['a changed character', `${text.slice(0, 60)}${text[60] === 'A' ? 'B' : 'A'}${text.slice(61)}`],
    ['the key of another cluster', encryptManifest(manifest, { ...projectKey, key: createClusterKey().key })],
    ['another project', encryptManifest(manifest, { ...projectKey, project: 'other' })],
    ['the encryption for passwords', encryptPassword(JSON.stringify(manifest), projectKey)],
  ])('do not yield a manifest with %s', (_, forged) => {
    expect(decryptManifest(forged, projectKey)).toBeNull();
  });
});
