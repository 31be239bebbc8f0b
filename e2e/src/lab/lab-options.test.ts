import { describe, expect, it } from 'vitest';
import { evenCountWarning, parseLabOptions } from './lab-options';

describe('lab options', () => {
  it('returns a null replica count if none is given', () => {
    expect(parseLabOptions([])).toEqual({ replicas: null, subnet: 0, fresh: false, ceph: false, help: false });
  });

  it('parses --replicas, --subnet, --fresh and --ceph', () => {
    expect(parseLabOptions(['--replicas', '5', '--subnet', '7', '--fresh', '--ceph'])).toEqual({
      replicas: 5,
      subnet: 7,
      fresh: true,
      ceph: true,
      help: false,
    });
  });

  it.each(['0', '8', '3.5', 'three', '-1', ''])('rejects %j as a replica count', (text) => {
    expect(() => parseLabOptions([`--replicas=${text}`])).toThrow('from 1 to 7');
  });

  it.each(['256', '127.0.1.0/24', ''])('rejects %j as a subnet', (text) => {
    expect(() => parseLabOptions([`--subnet=${text}`])).toThrow('--subnet must be a number from 0 to 255');
  });

  it('rejects an unknown option', () => {
    expect(() => parseLabOptions(['--replica', '3'])).toThrow('--replica');
  });

  it('warns only about even replica counts', () => {
    expect(evenCountWarning(4)).toContain('no more failures than 3');
    expect(evenCountWarning(5)).toBeNull();
  });
});
