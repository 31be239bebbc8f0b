import { readFile } from 'node:fs/promises';
import { findScopeWarning, SCOPES } from '@quorate/core/access/role';
import { isAccessSetting, isSecretSetting, SETTING_KEYS } from '@quorate/core/config/cluster-settings';
import { canReadKind, requireChangeKind, requireCreateJob } from '@quorate/core/jobs/job-access';
import { describe, expect, it } from 'vitest';
import { planSettingsUpdate } from '../modules/settings/plan-update';
import { checkAccess } from '../platform/rpc/procedures';
import { SCOPED_ADMIN_ROUTES } from '../platform/rpc/route-scopes';
import { restOperations } from './rest/operations';
import { declaredProcedures } from './router';
import { actor } from './testing/actor';

const token = actor({ role: 'admin', scopes: SCOPES });
const routes = declaredProcedures().map(({ type, meta }) => ({
  name: `${meta.rest?.method} ${meta.rest?.path}`,
  isAdminChange: meta.access === 'admin' && (type === 'mutation' || meta.rest?.method !== 'GET'),
  isAllowed: checkAccess(token, meta) === null,
}));

describe("an administrator's token that lists every scope", () => {
  it('makes only the listed changes that require the admin role', () => {
    const allowed = routes.filter(({ isAdminChange, isAllowed }) => isAdminChange && isAllowed);
    expect(new Set(allowed.map(({ name }) => name))).toEqual(SCOPED_ADMIN_ROUTES);
  });

  it.each([
    // Single sign-on creates a deleted user again, even if that user was disabled.
    /^(POST|PATCH|DELETE) .v1.users/,
    /\/grant$/,
    /^POST .v1.(restore|recovery|site.restore|host.join)/,
    /^PUT .v1.(backups.policy|acme|alerts.channels)/,
    /v1.backups.{name}.(download|upload|records|diff)/,
    /\/(trust|export-password|bundle)$/,
    /^POST .v1.(pools$|devices|nfs-mounts|storage|hosts)/,
  ])('cannot call %s', (pattern) => {
    const matching = routes.filter(({ name }) => pattern.test(name));
    expect(matching).not.toEqual([]);
    expect(matching.filter(({ isAllowed }) => isAllowed)).toEqual([]);
  });

  it.each(SETTING_KEYS.filter((key) => isAccessSetting(key) || isSecretSetting(key) || key.startsWith('virtual_ip.')))(
    'cannot change the setting %s',
    (key) => {
      const before = { values: { [key]: 'value' }, secrets: {} };
      const unsetAs = (caller: typeof token) =>
        planSettingsUpdate({ actor: caller, clusterKey: () => null }, before, { set: {}, unset: [key] });
      expect(() => unsetAs(token)).toThrow('beyond its scopes');
      expect(unsetAs({ ...token, scopes: null }).changedKeys).toEqual([key]);
    },
  );

  it.each(['vm.backup-change-password'])('can read a %s job, but cannot retry or cancel it', (kind) => {
    expect(canReadKind(token, kind)).toBe(true);
    expect(() => requireChangeKind(token, kind)).toThrow('beyond its scopes');
  });

  it('cannot run a command on a host', () => {
    expect(() => requireCreateJob(token, { kind: 'command.run', queue: 'default' })).toThrow('beyond its scopes');
  });
});

it("keeps every route of a project's members open to tokens with scopes", () => {
  expect(restOperations().filter(({ projectRole, scope }) => projectRole !== null && scope === 'unscoped')).toEqual([]);
});

it('warns of exactly the scopes that can add a host, and documents them', async () => {
  const admissions = declaredProcedures().filter(({ meta }) => meta.access === 'admission');
  const fullAccess = SCOPES.filter((scope) =>
    admissions.some(({ meta }) => checkAccess({ ...token, scopes: [scope] }, meta) === null),
  );
  expect(SCOPES.filter((scope) => findScopeWarning('admin', [scope]) !== null)).toEqual(fullAccess);
  for (const page of ['SECURITY.md', 'docs/guides/authentication.md']) {
    const text = await readFile(new URL(`../../../../${page}`, import.meta.url), 'utf8');
    const sentence = /[^.]*equivalent to full access/.exec(text)?.[0] ?? '';
    expect(SCOPES.filter((scope) => sentence.includes(`\`${scope}\``))).toEqual(fullAccess);
  }
});
