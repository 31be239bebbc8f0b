import { describe, expect, it } from 'vitest';
import { evenCountWarning, parseLabOptions } from './lab-options';

describe('lab options', () => {
  it('returns a null replica count if none is given', () => {
    expect(parseLabOptions([])).toEqual({ replicas: null, fresh: false, ceph: false, help: false });
  });

  it('parses --replicas, --fresh and --ceph', () => {
    expect(parseLabOptions(['--replicas', '5', '--fresh', '--ceph'])).toEqual({
      replicas: 5,
      fresh: true,
      ceph: true,
      help: false,
    });
  });

  it.each(['0', '8', '3.5', 'three', '-1', ''])('rejects %j as a replica count', (text) => {
    expect(() => parseLabOptions([`--replicas=${text}`])).toThrow('from 1 to 7');
  });

  it('rejects an unknown option', () => {
    expect(() => parseLabOptions(['--replica', '3'])).toThrow('--replica');
  });

  it('warns only about even replica counts', () => {
    expect(evenCountWarning(4)).toContain('no more failures than 3');
    expect(evenCountWarning(5)).toBeNull();
  });
});
