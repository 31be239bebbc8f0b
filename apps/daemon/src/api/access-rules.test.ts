import { describe, expect, it } from 'vitest';
import { restTags } from '../platform/rpc/init';
import { checkAccess } from '../platform/rpc/procedures';
import { declaredProcedures } from './router';
import { actor } from './testing/actor';

/**
 * The procedures that need no authentication. The `session` and `setup` procedures verify their own secrets.
 * `ca.successor` lets a client discover that its pinned CA was replaced.
 * Editors download `manifests.schema` without credentials.
 */
const OPEN_PROCEDURES = [
  'session.start',
  'session.setup',
  'setup.join',
  'setup.recover',
  'setup.status',
  'session.signIn',
  'session.transfer',
  'session.oidcStart',
  'session.passkeyStart',
  'session.passkeyFinish',
  'session.oidcFinish',
  'ca.successor',
  'manifests.schema',
];
/**
 * The mutations that a viewer may call. The service limits the token procedures to the caller's own tokens, and
 * `audit.verify` and `jobs.wait` change nothing.
 */
const VIEWER_MUTATIONS = ['access.tokens.create', 'access.tokens.revoke', 'audit.verify', 'jobs.wait'];
const SELF_SERVICE_PREFIX = /^(session|account|access\.sessions)\./;

describe('procedure declarations', () => {
  const procedures = declaredProcedures();

  it('include an access rule for every procedure', () => {
    expect(procedures.filter(({ meta }) => meta.access === undefined)).toEqual([]);
    expect(procedures.length).toBeGreaterThan(40);
  });

  it('allow unauthenticated calls only for setup, sign-in and CA discovery', () => {
    expect(
      procedures
        .filter(({ meta }) => meta.access === 'open')
        .map(({ procedure }) => procedure)
        .sort(),
    ).toEqual([...OPEN_PROCEDURES].sort());
  });

  it('let viewers change only their own account, sessions and tokens', () => {
    const viewerMutations = procedures.filter(
      ({ type, meta }) => type === 'mutation' && (meta.access === 'viewer' || meta.access === 'self'),
    );
    expect(
      viewerMutations
        .map(({ procedure }) => procedure)
        .filter((name) => !SELF_SERVICE_PREFIX.test(name) && !VIEWER_MUTATIONS.includes(name)),
    ).toEqual([]);
  });

  it('accept the session cookie only for refreshing the session or signing out', () => {
    expect(procedures.filter(({ meta }) => meta.acceptsCookie === true).map(({ procedure }) => procedure)).toEqual([
      'session.refresh',
      'session.end',
    ]);
  });

  it('let a mutation trust the cached access records only if it must work while etcd is unavailable', () => {
    const trusting = procedures.filter(({ meta }) => meta.trustsCachedAccess).map(({ procedure }) => procedure);
    expect(trusting.sort()).toEqual(['database.defragment', 'recovery.start', 'restore.abort', 'session.refresh']);
  });

  it('expose every procedure over REST except those that are limited to the admin socket', () => {
    expect(
      procedures
        .filter(({ meta }) => meta.rest === undefined)
        .map(({ procedure, meta }) => [procedure, meta.localOnly])
        .sort(),
    ).toEqual([
      ['access.init', true],
      ['backups.purge', true],
      ['vmBackups.purge', true],
    ]);
  });

  it('never store the response of a session mutation for idempotent retries', () => {
    const sessionMutations = procedures.filter(
      ({ procedure, type }) => type === 'mutation' && procedure.startsWith('session.'),
    );
    expect(sessionMutations.filter(({ meta }) => meta.record === undefined || meta.record === 'idempotent')).toEqual(
      [],
    );
  });

  it('store the response of every account mutation for idempotent retries', () => {
    const accountMutations = procedures.filter(
      ({ procedure, type }) => type === 'mutation' && procedure.startsWith('account.'),
    );
    expect(accountMutations.length).toBeGreaterThan(0);
    expect(accountMutations.filter(({ meta }) => meta.record !== undefined && meta.record !== 'idempotent')).toEqual(
      [],
    );
  });

  it('require an API token scope for every REST tag except session, account, manifests and tasks', () => {
    expect(Object.entries(restTags).flatMap(([tag, scope]) => (scope === null ? [tag] : []))).toEqual([
      'session',
      'account',
      // A manifest requires the scope of each resource in it.
      'manifests',
      // A task requires the scope of its kind.
      'tasks',
    ]);
  });
});

describe('checkAccess', () => {
  it.each([
    ['viewer', 'viewer', null],
    ['viewer', 'operator', 'FORBIDDEN'],
    ['operator', 'operator', null],
    ['operator', 'admin', 'FORBIDDEN'],
    ['admin', 'admin', null],
    ['viewer', 'self', null],
  ] as const)('checks the role %s against the access rule %s', (role, access, code) => {
    expect(checkAccess(actor({ role }), { access, localOnly: true })?.code ?? null).toBe(code);
  });

  it('reports the missing role or scope', () => {
    const rest = { method: 'POST', path: '/v1/x', status: 200, summary: '', tag: 'cluster' } as const;
    expect(checkAccess(actor({ role: 'viewer' }), { access: 'operator', rest })?.data).toEqual({
      neededRole: 'operator',
      role: 'viewer',
    });
    expect(checkAccess(actor({ scopes: ['events'] }), { access: 'viewer', rest })?.data).toEqual({
      neededScope: 'cluster',
      scopes: ['events'],
    });
    expect(checkAccess(actor({ scopes: ['settings'] }), { access: 'viewer', rest, scope: 'settings' })).toBeNull();
  });

  it('allows only self-service procedures until a reset password is changed', () => {
    const caller = actor({ mustChangePassword: true });
    expect(checkAccess(caller, { access: 'viewer' })?.code).toBe('PASSWORD_CHANGE_REQUIRED');
    expect(checkAccess(caller, { access: 'self' })).toBeNull();
  });

  it('requires the admin role for a procedure without an access rule', () => {
    expect(checkAccess(actor({ role: 'operator' }), {})?.code).toBe('FORBIDDEN');
  });
});
