import { describe, expect, it } from 'vitest';
import { needsNewConnections, type PeerProbe } from './stalled-connections';

const from = (address: string) => [{ remote: { address, port: 40_000 } }];
const reached = (address: string): PeerProbe => ({
  isVoter: true,
  reachedAt: { address, port: 2380 },
  interrupted: [],
});
const returned = (address: string): PeerProbe => ({
  ...reached(address),
  interrupted: [{ remote: { address, port: 2380 } }],
});
const DOWN: PeerProbe = { isVoter: true, reachedAt: null, interrupted: [] };

describe('needsNewConnections', () => {
  it.for([
    ['a stalled connection comes from a reachable voter', [reached('10.0.0.2'), DOWN], from('10.0.0.2')],
    ['a voter has returned on loopback', [returned('127.0.0.2'), DOWN], from('127.0.0.1')],
    ['all members are reachable behind NAT', [reached('10.0.0.2'), reached('10.0.0.3')], from('192.0.2.1')],
  ] as const)('is true if %s', ([, peers, stalled]) => {
    expect(needsNewConnections({ isVoter: true, peers, stalled, stalledStreams: 2 })).toBe(true);
  });

  it.for([
    ['no connection is stalled', [returned('10.0.0.2'), returned('10.0.0.3')], []],
    ['only the connections of a dead host are stalled', [reached('10.0.0.2'), DOWN], from('10.0.0.3')],
    ['a dead host has the same loopback address', [reached('127.0.0.1'), DOWN], from('127.0.0.1')],
    ['the reachable voters are a minority', [returned('10.0.0.2'), DOWN, DOWN, DOWN], from('10.0.0.2')],
    ['only a learner is reachable', [{ ...returned('10.0.0.2'), isVoter: false }, DOWN, DOWN], from('10.0.0.2')],
  ] as const)('is false if %s', ([, peers, stalled]) => {
    expect(needsNewConnections({ isVoter: true, peers, stalled, stalledStreams: 2 })).toBe(false);
  });

  it('is true if more streams are stalled than the unreachable members have', () => {
    const peers = [reached('127.0.0.2'), DOWN];
    expect(needsNewConnections({ isVoter: true, peers, stalled: from('127.0.0.1'), stalledStreams: 4 })).toBe(true);
  });

  it('does not count the vote of a learner', () => {
    const peers = [returned('10.0.0.2'), DOWN, DOWN];
    expect(needsNewConnections({ isVoter: false, peers, stalled: from('10.0.0.2'), stalledStreams: 2 })).toBe(false);
  });
});
