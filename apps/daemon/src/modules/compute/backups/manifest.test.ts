import { NO_PLACEMENT_RULES } from '@quorate/core/compute/placement-rules';
import { createClusterKey, parseClusterKey } from '@quorate/pki/cluster-key';
import { describe, expect, it } from 'vitest';
import { readManifest, writeManifest } from './manifest';
import type { VmBackupManifest } from './store';

const stored = createClusterKey();
const signing = { key: stored.key, place: { kind: 'object-store' } } as const;
const disk = { sizeBytes: 1, virtualBytes: 2, sha256: 'a'.repeat(64), key: { keyId: 'one', wrapped: 'key' } };
const vm = {
  id: '00000000-0000-4000-8000-000000000001',
  name: 'web',
  cpus: 1,
  memoryBytes: 2 ** 24,
  networks: [],
  hasSeed: false,
};
const manifest: VmBackupManifest = {
  v: 1,
  id: 'backup000001',
  fence: '7',
  vm,
  takenAtMs: 1_000,
  takenBy: 'ada',
  wasRunning: true,
  disks: [disk],
};
const text = writeManifest(manifest, signing);

describe('the manifest of a VM backup', () => {
  it('is authenticated by the key that signed it, also after a key rotation', () => {
    const rotated = parseClusterKey(`${createClusterKey().text}\n${stored.text}`, 'a test');
    expect(readManifest(text, signing)).toEqual({ manifest, isAuthenticated: true });
    expect(readManifest(text, { ...signing, key: rotated.key })?.isAuthenticated).toBe(true);
  });

  it('is not authenticated in another cluster or another kind of location', () => {
    expect(readManifest(text, { ...signing, key: createClusterKey().key })?.isAuthenticated).toBe(false);
    expect(readManifest(text, { ...signing, place: { kind: 'node' } })?.isAuthenticated).toBe(false);
  });

  it.each([
    { id: 'backup000002' },
    { fence: '8' },
    { takenAtMs: 2_000 },
    { vm: { ...vm, name: 'db' } },
    { vm: { ...vm, id: '00000000-0000-4000-8000-000000000002' } },
    { vm: { ...vm, networks: ['private'] } },
    { disks: [{ ...disk, sha256: 'b'.repeat(64) }] },
    { disks: [{ ...disk, key: null }] },
    { disks: [{ ...disk, key: { keyId: 'one', wrapped: 'other' } }] },
    { vm: { ...vm, includesSeed: true } },
    { vm: { ...vm, labels: { app: 'db' } } },
    { vm: { ...vm, description: 'Forged' } },
    { vm: { ...vm, placement: { ...NO_PLACEMENT_RULES, spread: ['db'] } } },
    { vm: { ...vm, settings: { startOrder: 1 } } },
    { vm: { ...vm, devices: { disks: [{ bus: 'sata' }], nics: [], ha: false } } },
    { disks: [disk, disk] },
    { signature: undefined },
    { signature: 'ab' },
    { signature: 1 },
  ])('is not authenticated after the change %j', (change) => {
    expect(readManifest(JSON.stringify({ ...JSON.parse(text), ...change }), signing)?.isAuthenticated).toBe(false);
  });

  it.each([null, '', '{', '{}'])('is not parsed from %j', (other) => {
    expect(readManifest(other, signing)).toBeNull();
  });
});
