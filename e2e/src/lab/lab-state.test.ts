import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { countReplicas, lockLab, readLabState, requireSupportedLabData, unlockLab, writeLabState } from './lab-state';

describe('lab state', () => {
  let dir: string;
  beforeEach(() => {
    dir = mkdtempSync(path.join(tmpdir(), 'quorate-lab-'));
  });
  afterEach(() => rmSync(dir, { recursive: true, force: true }));

  it('returns null before the first run, and the saved state afterwards', () => {
    expect(readLabState(dir)).toBeNull();
    writeLabState(dir, { v: 1, desired: 5 });
    expect(readLabState(dir)).toEqual({ v: 1, desired: 5 });
  });

  it('rejects an invalid state file', () => {
    writeFileSync(path.join(dir, 'lab.json'), '{"desired":"many"}');
    expect(() => readLabState(dir)).toThrow('--fresh');
  });

  it('rejects the data of an unsupported version, and names --fresh', () => {
    mkdirSync(path.join(dir, 'quorate-1/data'), { recursive: true });
    writeFileSync(path.join(dir, 'quorate-1/data/identity.json'), '{"clusterId":"a","quorateVersion":"0.4.0"}');
    expect(() => requireSupportedLabData(dir, 3)).toThrow(/Quorate 0\.4\.0.*--fresh/);
  });

  it('counts replicas up to the last one that has etcd data, including gaps', () => {
    expect(countReplicas(dir, 7)).toBe(0);
    mkdirSync(path.join(dir, 'quorate-0/data/etcd/member'), { recursive: true });
    mkdirSync(path.join(dir, 'quorate-1/data'), { recursive: true });
    mkdirSync(path.join(dir, 'quorate-2/data/etcd/member'), { recursive: true });
    expect(countReplicas(dir, 7)).toBe(3);
  });

  it('takes over the lock of a process that has exited, and lets the holder lock again', () => {
    writeFileSync(path.join(dir, 'lab.pid'), '999999999\n');
    expect(lockLab(dir)).toBeNull();
    expect(lockLab(dir)).toBeNull();
    unlockLab(dir);
    expect(lockLab(dir)).toBeNull();
  });
});
