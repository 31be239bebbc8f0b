import { describe, expect, it } from 'vitest';
import { type BootFacts, planBoot } from './boot-plan';

const empty: BootFacts = {
  mode: 'single',
  configuredName: 'quorate-0',
  dataDir: '/var/lib/quorate',
  etcdDir: '/var/lib/quorate/etcd',
  caCertFile: '/var/lib/quorate/ca/cluster-ca.crt',
  caKeyFile: '/var/lib/quorate/ca/cluster-ca.key',
  clusterKeyFile: '/var/lib/quorate/ca/cluster.key',
  hasWal: false,
  identity: null,
  hasCaCert: false,
  hasCaKey: false,
  hasClusterKey: false,
  pendingJoin: null,
};
const identity = (joinId: string | null, hasServed = true) => ({ memberName: 'quorate-0', joinId, hasServed });
const withData: BootFacts = {
  ...empty,
  hasWal: true,
  identity: identity(null),
  hasCaCert: true,
  hasCaKey: true,
  hasClusterKey: true,
};
const joining = { joinId: 'a'.repeat(32), name: 'quorate-0' };

describe('planBoot', () => {
  it.each([
    ['creates a single-member cluster on an empty host in single mode', empty, { kind: 'new-single' }],
    ['joins on an empty host in join mode', { ...empty, mode: 'join' }, { kind: 'join' }],
    [
      'bootstraps on a host that has the shared CA',
      { ...empty, mode: 'bootstrap', hasCaCert: true, hasCaKey: true, hasClusterKey: true },
      { kind: 'new-bootstrap' },
    ],
    ['resumes a member that has data', withData, { kind: 'resume', modeIgnored: false }],
    [
      'resumes a member that has data even in bootstrap mode',
      { ...withData, mode: 'bootstrap' },
      { kind: 'resume', modeIgnored: false },
    ],
    [
      'resumes a member that never joined even in join mode, and reports that the mode is ignored',
      { ...withData, mode: 'join' },
      { kind: 'resume', modeIgnored: true },
    ],
    [
      'resumes a joined member in join mode',
      { ...withData, mode: 'join', identity: identity('b'.repeat(32)) },
      { kind: 'resume', modeIgnored: false },
    ],
    [
      'gives a requested join precedence over local data',
      { ...withData, mode: 'join', pendingJoin: joining },
      { kind: 'join' },
    ],
    [
      'resumes if the pending join has installed its member and data exists',
      { ...withData, mode: 'join', pendingJoin: joining, identity: identity(joining.joinId) },
      { kind: 'resume', modeIgnored: false },
    ],
    [
      'retries a first start that failed before etcd wrote any data',
      { ...withData, hasWal: false, identity: identity(null, false) },
      { kind: 'new-single' },
    ],
    [
      'retries a bootstrap that failed before etcd wrote any data',
      { ...withData, mode: 'bootstrap', hasWal: false, identity: identity(null, false) },
      { kind: 'new-bootstrap' },
    ],
    [
      'continues a join that installed its member but never started it',
      { ...empty, mode: 'join', pendingJoin: joining, hasCaCert: true, identity: identity(joining.joinId) },
      { kind: 'join' },
    ],
  ] as const)('%s', (_title, facts, plan) => {
    expect(planBoot(facts as BootFacts)).toEqual(plan);
  });

  it.each([
    ['bootstrap without the CA', { ...empty, mode: 'bootstrap' }, 'CA_MISSING'],
    ['leftover files of a join that cannot be resumed', { ...empty, mode: 'join', hasCaCert: true }, 'PARTIAL_JOIN'],
    ['data without identity', { ...withData, identity: null }, 'DATA_DIR_CORRUPT'],
    ['identity without data', { ...withData, hasWal: false }, 'DATA_DIR_CORRUPT'],
    [
      'a configured name that differs from the identity',
      { ...withData, configuredName: 'quorate-9' },
      'IDENTITY_MISMATCH',
    ],
  ] as const)('rejects %s', (_title, facts, code) => {
    expect(() => planBoot(facts as BootFacts)).toThrow(expect.objectContaining({ code }));
  });

  it.each([
    [
      'all missing shared files',
      { ...empty, mode: 'bootstrap' },
      ['/var/lib/quorate/ca/cluster-ca.crt', '/var/lib/quorate/ca/cluster-ca.key', '/var/lib/quorate/ca/cluster.key'],
    ],
    [
      'the one missing CA file',
      { ...empty, mode: 'bootstrap', hasCaCert: true, hasClusterKey: true },
      ['/var/lib/quorate/ca/cluster-ca.key'],
    ],
    [
      'a missing cluster key',
      { ...empty, mode: 'bootstrap', hasCaCert: true, hasCaKey: true },
      ['/var/lib/quorate/ca/cluster.key'],
    ],
    [
      'the files of a partial join',
      { ...empty, mode: 'join', hasCaCert: true },
      ['/var/lib/quorate/ca/cluster-ca.crt'],
    ],
    ['both names', { ...withData, configuredName: 'quorate-9' }, ['quorate-0', 'quorate-9']],
    [
      'the location of the missing data',
      { ...withData, hasWal: false },
      ['/var/lib/quorate/identity.json', '/var/lib/quorate/etcd'],
    ],
  ] as const)('mentions %s in the error message', (_title, facts, texts) => {
    for (const text of texts) expect(() => planBoot(facts as BootFacts)).toThrow(text);
  });
});
