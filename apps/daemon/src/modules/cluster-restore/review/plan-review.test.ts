// Tests what a restore changes and what it must not change, without etcd.

import { filterKinds } from '@quorate/core/browse/kinds';
import { describeRecord, needsAcceptance } from '@quorate/core/cluster-restore/restore/review-text';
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

/** Plans a switch, and returns the data that results from it. In `lines`, a question mark means a decision. */
const switchData = (current: DataSet | null, target: DataSet, options: Partial<ReviewInput> = {}) => {
  const plan = planReview({ current, target, ...options });
  const data = new Map(target);
  for (const { key, value } of [...plan.writes, ...plan.kept.writes]) {
    if (value === null) data.delete(key);
    else data.set(key, { key, value, createRevision: 2_000n, modRevision: 2_000n, lease: 0n });
  }
  const read = (path: string) => JSON.parse(Buffer.from(data.get(pathToKey(path))?.value ?? 'null').toString());
  const changes = plan.changes.map(({ change }) => change);
  const lines = changes.map(
    ({ kind, name, action, rollBackId }) => `${kind} ${name} ${action}${rollBackId ? '?' : ''}`,
  );
  return { ...plan, data, read, lines, details: changes.flatMap(({ details }) => details) };
};
const restore = (current: Records, backup: Records) => switchData(toDataSet(current), toDataSet(backup));

describe('revocations in a restore', () => {
  it('keeps a deleted user deleted, together with the name, the credentials and the SSH keys', () => {
    const backup = { ...user('bob'), 'compute/ssh-keys/bob': { v: 1, keys: [] } };
    const { data, lines } = restore({}, backup);
    expect([...data.keys()]).toEqual([]);
    expect(lines).toEqual(['access/credentials name-bob revoked', 'access/users name-bob revoked']);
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

  it('keeps a removed node out', async () => {
    const { publicKeyPem } = await generateKey();
    const revocation = `revoked-certificates/${nodeSerial(publicKeySha256(publicKeyPem))}`;
    const node = { 'compute/nodes/n1': { publicKeyPem, overlay: { index: 1 } } };
    const { data } = restore({ [revocation]: {} }, node);
    expect([...data.keys()].map(keyToPath)).toEqual([revocation]);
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

  it('repairs a credential that is unreadable now', () => {
    const { read, lines } = restore({ 'access/api-tokens/t': 'corrupt' }, apiToken('t'));
    expect([read('access/api-tokens/t').id, lines]).toEqual(['t', ['access/api-tokens ci (t) added']]);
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
    expect(lines).toContain('access/api-tokens ci (new) added');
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
  it.each(filterKinds(({ restored }) => restored === 'ask'))('asks before %s returns or changes', (kind) => {
    expect(describeRecord({ kind, name: 'a' })).toMatch(/^[A-Z][A-Za-z ]+$/);
    const record = (value: string) => ({ [`${kind}/a`]: { value } });
    const offered = [{ key: pathToKey(`${kind}/a`), value: Buffer.from('{"value":"old"}') }];
    for (const current of [{}, record('new')]) {
      const { data, kept, summary } = restore(current, record('old'));
      expect([...data.values()].map(({ value }) => JSON.parse(Buffer.from(value).toString()))).toEqual(
        Object.values(current),
      );
      expect([kept.offers, needsAcceptance(summary)]).toEqual([offered, true]);
    }
  });

  it('names each field that differs', () => {
    const { lines, details } = restore(network('lab', ['10.0.0.5']), network('lab', []));
    expect([lines, details]).toEqual([
      ['compute/networks lab changed?'],
      ['Rules deny: now 10.0.0.5, or none if rolled back'],
    ]);
  });

  it('shows labels, units and lists in words', () => {
    const rules = [{ protocol: 'tcp', ports: ['22', '80'], note: null }];
    const spec = { healthCheck: { intervalMs: 90_000 }, isPaused: true, maxBytes: 2 ** 30, dnsName: '', rules };
    const record = { v: 1, createdAtMs: 5, metadata: { generation: 2, labels: { appTier: 'db' } }, spec };
    expect(restore({}, { 'compute/load-balancers/web': record }).details).toEqual([
      'Labels "appTier": db',
      'Health check interval: 90s',
      'Paused: yes',
      'Max: 1 GiB',
      'Rules: (protocol tcp, ports 22, 80)',
    ]);
  });

  it('offers to delete a newer security group, but no newer network, which VMs may use', () => {
    const { lines } = restore({ ...securityGroup('db', { selector: 'tier=db' }), ...network('lab', []) }, {});
    expect(lines).toEqual(['compute/security-groups db removed?', 'compute/networks lab kept']);
  });

  it('keeps the newer VM records without a decision', () => {
    const { read, summary } = restore(vm('web', { labels: { tier: 'db' } }), { ...vm('web'), ...vm('deleted') });
    expect([read('compute/vms/web').metadata.labels, read('compute/vms/deleted')]).toEqual([{ tier: 'db' }, null]);
    expect(needsAcceptance(summary)).toBe(false);
  });

  it('keeps the record of a recovery kit that is newer than the backup', () => {
    const { read, lines } = restore({ 'recovery-kit': { createdBy: 'ada' } }, {});
    expect([read('recovery-kit'), lines]).toEqual([{ createdBy: 'ada' }, []]);
  });

  it('shows no secret', () => {
    const channel = (ciphertext: string) => ({ 'alerts/channels/mail': { ciphertext } });
    expect(restore(channel('first'), channel('second')).details).toEqual(['Secret: differs']);
  });

  it('has pages without gaps, and hides credentials on request', async () => {
    const networks = Array.from({ length: 25 }, (_, index) => network(`net-${index}`, []));
    const { changes } = restore(Object.assign(apiToken('t'), ...networks), {});
    const names: string[] = [];
    for (let cursor: string | null | undefined; cursor !== null;) {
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
    expect([read('settings/cluster').values, lines]).toEqual([
      { 'node.lease': '5m' },
      ['settings/cluster cluster kept'],
    ]);
    expect(restore({}, backup).read('settings/cluster')).toBeNull();
  });

  it('names a setting as the dashboard does, and not who has changed it', () => {
    const { 'settings/cluster': record } = settings({ 'vms.quota_memory_bytes': 2 ** 33 });
    const current = { 'settings/cluster': { ...record, edit: 'b', setBy: 'bob', setAtMs: 2 } };
    expect(restore(current, settings({})).details).toEqual(['Total memory: stays 8 GiB, instead of none']);
  });

  it('lists the restored settings if the current ones are lost', () => {
    expect(switchData(null, toDataSet(backup)).lines).toEqual(['settings/cluster cluster added']);
  });
});
