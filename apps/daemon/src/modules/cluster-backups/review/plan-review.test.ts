// Tests what a restore changes and what it must not change, without etcd.

import { needsAcceptance } from '@quorate/core/cluster-backups/restore/review-text';
import { publicKeySha256 } from '@quorate/pki/chain';
import { generateKey } from '@quorate/pki/keys';
import { nodeSerial } from '@quorate/pki/names';
import { describe, expect, it } from 'vitest';
import { keyToPath, pathToKey } from '../../../platform/store/walk-records';
import { takePage } from './change-list';
import type { DataSet } from './data-sets';
import { planReview, type ReviewInput } from './plan-review';
import {
  apiToken,
  joinToken,
  network,
  passkey,
  type Records,
  securityGroup,
  toDataSet,
  user,
  vm,
} from './testing/data';

/** Plans a switch, and returns the data that results from it. */
const switchData = (current: DataSet | null, target: DataSet, options: Partial<ReviewInput> = {}) => {
  const plan = planReview({ current, target, ...options });
  const data = new Map(target);
  for (const { key, value } of plan.writes) {
    if (value === null) data.delete(key);
    else data.set(key, { key, value, createRevision: 2_000n, modRevision: 2_000n, lease: 0n });
  }
  const read = (path: string) => JSON.parse(Buffer.from(data.get(pathToKey(path))?.value ?? 'null').toString());
  const changes = plan.changes.map(({ change }) => change);
  const lines = changes.map(
    ({ kind, name, action, opensAccess }) => `${kind} ${name} ${action}${opensAccess ? '!' : ''}`,
  );
  return { ...plan, data, read, lines, details: changes.flatMap(({ details }) => details) };
};
const restore = (current: Records, backup: Records) => switchData(toDataSet(current), toDataSet(backup));

describe('revocations in a restore', () => {
  it('keeps a deleted user deleted, together with the name, the credentials and the SSH keys', () => {
    const backup = { ...user('bob'), 'compute/ssh-keys/bob': { v: 1, keys: [] } };
    const { data, lines } = restore({}, backup);
    expect([...data.keys()]).toEqual([]);
    expect(lines).toEqual(['user name-bob revoked', 'sign-in name-bob revoked']);
  });

  it('keeps only the roles that a user has both now and in the backup', () => {
    const { read, details } = restore(
      user('bob', { role: 'viewer', isDisabled: true, projectRoles: { shop: 'viewer', added: 'developer' } }),
      user('bob', { role: 'admin', projectRoles: { shop: 'developer', blog: 'viewer' }, oidcSubject: 'sso bob' }),
    );
    expect(read('access/users/bob')).toMatchObject({ role: 'viewer', isDisabled: true, oidcSubject: null });
    expect(read('access/users/bob').projectRoles).toEqual({ shop: 'viewer' });
    expect(details).toContain('Stays revoked: the viewer role in project blog.');
    expect(details).toContain('No longer valid: the developer role in project added.');
  });

  it('keeps the current password and 2FA settings, and only the passkeys of both states', () => {
    const { read, details } = restore(
      user('bob', {}, { password: '$scrypt$new', epoch: 4, twoFactor: null, passkeys: ['both', 'new'].map(passkey) }),
      user('bob', {}, { passkeys: ['both', 'lost'].map(passkey) }),
    );
    const expected = { password: '$scrypt$new', epoch: 4, twoFactor: null, passkeys: [passkey('both')] };
    expect(read('access/credentials/bob')).toMatchObject(expected);
    expect(details).toContain('Stays revoked: passkey "lost".');
    expect(details.join()).not.toContain('scrypt');
  });

  it('keeps tokens revoked, deleted and used', () => {
    const uses = [{ joinId: 'j', memberName: 'n2', atMs: 2, from: 'here' }];
    const { read } = restore(
      { ...apiToken('revoked', { revokedAtMs: 5 }), ...apiToken('valid'), ...joinToken('used', { uses }) },
      {
        ...apiToken('revoked'),
        ...apiToken('valid'),
        ...apiToken('deleted'),
        ...joinToken('used'),
        ...joinToken('old'),
      },
    );
    expect(['revoked', 'valid'].map((id) => read(`access/api-tokens/${id}`).revokedAtMs)).toEqual([5, null]);
    expect([read('access/api-tokens/deleted'), read('join-tokens/old')]).toEqual([null, null]);
    expect(read('join-tokens/used').uses).toEqual(uses);
  });

  it('keeps SSH keys, group roles, sessions and the setup secret removed', () => {
    const key = (name: string) => ({ name, publicKey: name, fingerprint: name, createdAt: '' });
    const { data, read } = restore(
      { 'compute/ssh-keys/local': { v: 1, keys: [key('a')] } },
      {
        'compute/ssh-keys/local': { v: 1, keys: [key('a'), key('b')] },
        'access/groups/g': { v: 1, id: 'g', name: 'team', projectRoles: { shop: 'developer' } },
        'access/sessions/s': {},
        'access/setup': {},
      },
    );
    expect([...data.keys()].map(keyToPath)).toEqual(['compute/ssh-keys/local']);
    expect(read('compute/ssh-keys/local').keys).toEqual([key('a')]);
  });

  it('keeps a removed node out, and its record only for the VMs that refer to it', async () => {
    const { publicKeyPem } = await generateKey();
    const revocation = `revoked-certificates/${nodeSerial(publicKeySha256(publicKeyPem))}`;
    const node = { 'compute/nodes/n1': { publicKeyPem, overlay: { index: 1 } } };
    const { data } = restore({ [revocation]: {} }, node);
    expect([...data.keys()].map(keyToPath)).toEqual([revocation]);
    expect(restore({ [revocation]: {} }, { ...node, ...vm('web') }).read('compute/nodes/n1')).toEqual({ publicKeyPem });
  });

  it('opens the setup again if no administrator remains', () => {
    const admins = (id: string) => ({ ...user(id, { role: 'admin' }), 'access/admins': { v: 1, ids: [id] } });
    const { read, summary } = restore(admins('attacker'), admins('ada'));
    expect([read('access/admins'), read('access/users/attacker'), summary.hasAdministrator]).toEqual([
      null,
      null,
      false,
    ]);
  });

  it('repairs a credential that is unreadable now, and reports that it opens access', () => {
    const { read, lines } = restore({ 'access/api-tokens/t': 'corrupt' }, apiToken('t'));
    expect([read('access/api-tokens/t').id, lines]).toEqual(['t', ['api-token ci (t) added!']]);
  });
});

describe('device grants in a restore', () => {
  const device = (projects: string[], nodes: string[]) => {
    const mappings = nodes.map((node) => ({ node, address: '0000:01:00', id: '10de:2204' }));
    return { 'compute/devices/gpu': { v: 1, id: 'a', name: 'gpu', spec: { type: 'pci', mappings, projects } } };
  };
  const expectDevice = ({ read }: ReturnType<typeof restore>, ...expected: Parameters<typeof device>) =>
    expect({ 'compute/devices/gpu': read('compute/devices/gpu') }).toEqual(device(...expected));

  it('keeps a grant revoked and a mapping removed, and returns the newer ones with the undo', () => {
    const newer = device(['shop', 'new'], ['n1', 'n3']);
    const restored = restore(newer, device(['shop', 'lab'], ['n1', 'n2']));
    expectDevice(restored, ['shop'], ['n1']);
    expect(restored.lines.toSorted()).toEqual(['device gpu changed', 'device gpu revoked']);
    expect(restored.details).toContain('Stays revoked: the grant to project lab.');
    expectDevice(switchData(restored.data, toDataSet(newer)), ['shop', 'new'], ['n1', 'n3']);
  });

  it('returns a deleted device without its grants, also in a second restore', () => {
    const backup = device(['lab'], ['n1']);
    const restored = restore({}, backup);
    expectDevice(restored, [], ['n1']);
    expect(restored.lines.toSorted()).toEqual(['device gpu added', 'device gpu revoked']);
    expectDevice(switchData(restored.data, toDataSet(backup)), [], ['n1']);
  });
});

describe('credentials that a restore has withheld', () => {
  const newer = toDataSet({
    ...user('bob', { role: 'admin' }),
    ...user('new'),
    ...apiToken('new'),
    ...apiToken('old'),
  });
  const backup = toDataSet({ ...user('bob'), ...apiToken('old') });

  it('return with the undo, unlike those that were revoked in the meantime', () => {
    const restored = switchData(newer, backup).data;
    const changed = new Map([...restored, ...toDataSet(apiToken('old', { revokedAtMs: 7 }), 3_000n)]);
    const { read, lines } = switchData(changed, newer);
    expect([read('access/users/bob').role, read('access/credentials/new').password]).toEqual([
      'admin',
      expect.any(String),
    ]);
    expect(['new', 'old'].map((id) => read(`access/api-tokens/${id}`).revokedAtMs)).toEqual([null, 7]);
    expect(lines).toContain('api-token ci (new) added!');
  });

  it('are remembered across a second restore', () => {
    const twice = switchData(switchData(newer, backup).data, backup).data;
    expect(switchData(twice, newer).read('access/users/new')).not.toBeNull();
  });

  it('do not return to a user who was edited in the meantime', () => {
    const edited = new Map([...switchData(newer, backup).data, ...toDataSet(user('bob'), 3_000n)]);
    expect(switchData(edited, newer).read('access/users/bob').role).toBe('viewer');
  });
});

describe('a restore whose newer state is lost', () => {
  const lost = () => switchData(null, toDataSet(user('ada')), { lostRevisions: { from: 1n, to: 1_000n } });

  it('requires acceptance', () => {
    expect([lost().summary.newerState, needsAcceptance(lost().summary)]).toEqual(['lost', true]);
  });

  it('does not treat the users of a newer backup as deleted, until they have been restored once', () => {
    const newerBackup = new Map([...toDataSet(user('ada')), ...toDataSet(user('bob'), 50n)]);
    const { data, read, summary } = switchData(lost().data, newerBackup);
    expect([read('access/users/bob')?.id, summary.newerState]).toEqual(['bob', 'lost']);
    data.delete(pathToKey('access/users/bob'));
    expect(switchData(data, newerBackup).read('access/users/bob')).toBeNull();
  });
});

describe('the list of changes', () => {
  const denyAll = securityGroup('db', { selector: 'tier=db' });
  const balancer = (allowedSources: string[]) => ({
    'compute/load-balancers/shop': {
      project: 'default',
      spec: { port: 80, selector: 'app=web', published: { port: 8000, allowedSources } },
    },
  });

  it('names each rule that is lifted, and holds the current version', () => {
    const { lines, details, held } = restore(
      { ...denyAll, ...network('lab', ['10.0.0.5']), ...balancer(['192.0.2.0/24']) },
      { ...network('lab', []), ...balancer([]) },
    );
    expect(lines).toEqual(['security-group db removed!', 'network lab changed!', 'load-balancer shop changed!']);
    expect(details).toContain('Removes the rule "deny 10.0.0.5".');
    expect([...held.values()].map((kv) => kv !== null)).toEqual([true, true, true]);
  });

  it('requires acceptance for a stricter filter, but does not mark it', () => {
    const { lines, summary } = restore(balancer(['192.0.2.0/24']), balancer(['192.0.2.0/25']));
    expect([lines, needsAcceptance(summary)]).toEqual([['load-balancer shop changed'], true]);
  });

  it('tells VMs apart by ID, and requires no acceptance if no rule selects them', () => {
    const { lines, summary } = restore({ ...vm('web', { id: 'new' }), ...vm('same') }, { ...vm('web'), ...vm('same') });
    expect([lines.toSorted(), needsAcceptance(summary)]).toEqual([['vm web added', 'vm web adopted'], false]);
  });

  it('marks a VM whose restored labels take it out of a security group', () => {
    const { lines, held } = restore(
      { ...denyAll, ...vm('db', { labels: { tier: 'db' } }) },
      { ...denyAll, ...vm('db') },
    );
    expect([lines, [...held.keys()].map(keyToPath)]).toEqual([['vm db changed!'], ['compute/vms/db']]);
  });

  it('holds the project that owns the filters if the backup has another project with its name, or none', () => {
    const project = (name: string, id: string) => ({ [`compute/projects/${name}`]: { id, spec: {} } });
    const { held } = restore(
      { ...project('same', 'a'), ...project('twice', 'later'), ...project('lost', 'b') },
      { ...project('same', 'a'), ...project('twice', 'first'), ...project('deleted', 'c') },
    );
    const ids = [...held].map(([key, kv]) => [keyToPath(key), kv && JSON.parse(Buffer.from(kv.value).toString()).id]);
    expect(Object.fromEntries(ids)).toEqual({
      'compute/projects/twice': 'later',
      'compute/projects/lost': 'b',
      'compute/projects/deleted': null,
    });
  });

  it('marks a project that may use more pools', () => {
    const project = (pools: string[]) => ({ 'compute/projects/shop': { spec: { pools } } });
    expect(restore(project(['local']), project(['*'])).lines).toEqual(['project shop changed!']);
    expect(restore(project(['*']), project(['local'])).lines).toEqual(['project shop changed']);
  });

  it('requires acceptance if guests could reach the servers of a pool that is lost', () => {
    const pool = { 'compute/pools/fast': { ceph: { monitors: ['192.0.2.7'] } } };
    expect([restore(pool, {}), restore({}, pool)].map(({ summary }) => needsAcceptance(summary))).toEqual([
      true,
      false,
    ]);
  });

  it('shows no value of a record that has secrets', () => {
    const channel = (ciphertext: string) => ({ 'alerts/channels/mail': { ciphertext } });
    expect(restore(channel('first'), channel('second')).details).toEqual(['These fields change: ciphertext.']);
  });

  it('has pages without gaps, and hides credentials on request', async () => {
    const vms = Array.from({ length: 25 }, (_, index) => vm(`vm-${index}`));
    const { changes } = restore(Object.assign(apiToken('t'), ...vms), {});
    const names: string[] = [];
    for (let cursor: string | null | undefined; cursor !== null; ) {
      const page = await takePage(changes, { limit: 10, cursor, showsCredentials: false });
      names.push(...page.changes.map(({ name }) => name));
      cursor = page.nextCursor;
    }
    expect([changes.length, names.length, new Set(names).size]).toEqual([26, 25, 25]);
  });
});

describe('the cluster settings in a restore', () => {
  const settings = (values: object) => ({
    'settings/cluster': { v: 1, values, secrets: {}, edit: 'a', setBy: 'ada', setAtMs: 1 },
  });
  const backup = settings({ 'access.oidc.default_role': 'admin' });

  it('keeps the current settings', () => {
    const { read, lines } = restore(settings({ 'node.lease': '5m' }), backup);
    expect([read('settings/cluster').values, lines]).toEqual([{ 'node.lease': '5m' }, ['settings cluster kept']]);
    expect(restore({}, backup).read('settings/cluster')).toBeNull();
  });

  it('reports that restored sign-in settings can open access if the current ones are unknown', () => {
    for (const current of [null, toDataSet({ 'settings/cluster': 'unreadable' })])
      expect(switchData(current, toDataSet(backup)).lines).toEqual(['settings cluster changed!']);
  });
});
