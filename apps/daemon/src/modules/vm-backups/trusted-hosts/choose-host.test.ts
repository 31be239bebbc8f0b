import { describe, expect, it } from 'vitest';
import { chooseTrustedHost, THIS_REPLICA } from './choose-host';

const node = (name: string, fields = {}) => ({ name, isReplica: false, capabilities: ['restic'], ...fields });
const nodes = [
  node('hostile'),
  node('replica', { isReplica: true }),
  node('trusted', { isTrusted: true }),
  node('bare', { isReplica: true, capabilities: [] }),
];
const connected = nodes.map(({ name }) => name);

describe('chooseTrustedHost', () => {
  it.each([
    ['never the first connected node', { connected: ['hostile'] }, THIS_REPLICA],
    ['never an untrusted node with the pool', { connected, direct: ['hostile'], preferred: 'hostile' }, 'trusted'],
    ['a replica by default', { connected: ['hostile', 'replica'] }, 'replica'],
    ['a trusted node before a replica', { connected }, 'trusted'],
    ['a trusted node with the pool first', { connected, direct: ['replica'], preferred: 'trusted' }, 'replica'],
    ['the preferred node if it is trusted', { connected, preferred: 'replica' }, 'replica'],
    ['no node without restic', { connected: ['bare'] }, THIS_REPLICA],
  ])('chooses %s', (_title, options, expected) => {
    expect(chooseTrustedHost(nodes, options)).toBe(expected);
  });
});
