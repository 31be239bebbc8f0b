import { describe, expect, it } from 'vitest';
import { restTags } from '../platform/rpc/init';
import { refusalOf } from '../platform/rpc/procedures';
import { declaredProcedures } from './rest/operations';
import { actor } from './testing/fake-access';

/** What strangers may call: they sign in with it, and each asks for a secret of its own; or they learn that the CA they pin is gone. */
const OPEN = [
  'session.start',
  'session.setup',
  'session.signIn',
  'session.transfer',
  'session.oidcStart',
  'session.passkeyStart',
  'session.passkeyFinish',
  'session.oidcFinish',
  'ca.successor',
];
/** Changes that a viewer may ask for: the service narrows them to what is the caller's own, and the audit check changes nothing. */
const BY_VIEWERS = ['access.tokens.create', 'access.tokens.revoke', 'audit.verify'];
const OWN = /^(session|account|access\.sessions)\./;

describe('the declarations of all procedures', () => {
  const all = declaredProcedures();

  it('say who may call each', () => {
    expect(all.filter(({ meta }) => meta.access === undefined)).toEqual([]);
    expect(all.length).toBeGreaterThan(40);
  });

  it('open to strangers only what one needs before one can be known', () => {
    expect(
      all
        .filter(({ meta }) => meta.access === 'open')
        .map(({ procedure }) => procedure)
        .sort(),
    ).toEqual([...OPEN].sort());
  });

  it('let nobody below an operator change anything but what is their own', () => {
    const weak = all.filter(
      ({ type, meta }) => type === 'mutation' && (meta.access === 'viewer' || meta.access === 'self'),
    );
    expect(
      weak.map(({ procedure }) => procedure).filter((name) => !OWN.test(name) && !BY_VIEWERS.includes(name)),
    ).toEqual([]);
  });

  it('take the cookie of a session only for what renews or ends that session', () => {
    expect(all.filter(({ meta }) => meta.acceptsCookie === true).map(({ procedure }) => procedure)).toEqual([
      'session.refresh',
      'session.end',
    ]);
  });

  it('keep the first administrator for the admin socket, and serve everything else over REST', () => {
    expect(
      all.filter(({ meta }) => meta.rest === undefined).map(({ procedure, meta }) => [procedure, meta.localOnly]),
    ).toEqual([['access.init', true]]);
  });

  it('never keep an answer for a repeat that hands out a session', () => {
    const signingIn = all.filter(({ procedure, type }) => type === 'mutation' && procedure.startsWith('session.'));
    expect(signingIn.filter(({ meta }) => meta.record === undefined || meta.record === 'once')).toEqual([]);
  });

  it('keep every answer about the own account, sealed, for whoever repeats the request because it was lost', () => {
    const own = all.filter(({ procedure, type }) => type === 'mutation' && procedure.startsWith('account.'));
    expect(own.length).toBeGreaterThan(0);
    expect(own.filter(({ meta }) => meta.record !== undefined && meta.record !== 'once')).toEqual([]);
  });

  it('need a scope of an API token for every noun, and none for the own session and account', () => {
    expect(Object.entries(restTags).flatMap(([tag, scope]) => (scope === null ? [tag] : []))).toEqual([
      'session',
      'account',
    ]);
  });
});

describe('a known caller', () => {
  it.each([
    ['viewer', 'viewer', null],
    ['viewer', 'operator', 'FORBIDDEN'],
    ['operator', 'operator', null],
    ['operator', 'admin', 'FORBIDDEN'],
    ['admin', 'admin', null],
    ['viewer', 'self', null],
  ] as const)('with the role %s asks for what needs %s', (role, access, code) => {
    expect(refusalOf(actor({ role }), { access, localOnly: true })?.code ?? null).toBe(code);
  });

  it('is told which role or scope is missing', () => {
    const rest = { method: 'POST', path: '/v1/x', status: 200, summary: '', tag: 'cluster' } as const;
    expect(refusalOf(actor({ role: 'viewer' }), { access: 'operator', rest })?.data).toEqual({
      neededRole: 'operator',
      role: 'viewer',
    });
    expect(refusalOf(actor({ scopes: ['events'] }), { access: 'viewer', rest })?.data).toEqual({
      neededScope: 'cluster',
      scopes: ['events'],
    });
    expect(refusalOf(actor({ scopes: ['settings'] }), { access: 'viewer', rest, scope: 'settings' })).toBeNull();
  });

  it('may do nothing but what is its own until a password that was reset is changed', () => {
    const who = actor({ mustChangePassword: true });
    expect(refusalOf(who, { access: 'viewer' })?.code).toBe('PASSWORD_CHANGE_REQUIRED');
    expect(refusalOf(who, { access: 'self' })).toBeNull();
  });

  it('that meets a procedure without a rule must be an administrator', () => {
    expect(refusalOf(actor({ role: 'operator' }), {})?.code).toBe('FORBIDDEN');
  });
});
