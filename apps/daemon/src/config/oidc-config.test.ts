import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Environment } from '@quorate/kit/environment';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { loadConfig } from './load-config';
import { redactConfig } from './redact-config';

let dir = '';
beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-config-'));
});
afterAll(() => rm(dir, { recursive: true, force: true }));

const load = async (yaml: string, env: Environment = {}) => {
  const path = join(dir, 'quorate.yaml');
  await writeFile(path, yaml);
  return loadConfig({ path, explicitPath: true, env, flags: {} });
};
const loadError = (yaml: string, env: Environment = {}): Promise<string> =>
  load(yaml, env).then(
    () => 'no error',
    (error: unknown) => String(error).replaceAll(`${dir}/`, ''),
  );

const OIDC =
  'access:\n  oidc:\n    issuer: https://id.example.com\n    client_id: quorate\n    client_secret: hunter2\n';

describe('OIDC configuration', () => {
  it('reads the role map from the file with arbitrary keys, and redacts the client secret', async () => {
    const { config, sources } = await load(
      `${OIDC}    role_map:\n      "https://id.example.com/admins": admin\n      cn=ops,dc=example: operator\n`,
    );
    expect(config.access.oidc).toMatchObject({
      label: 'single sign-on',
      scopes: 'openid profile email',
      role_claim: 'groups',
      role_map: { 'https://id.example.com/admins': 'admin', 'cn=ops,dc=example': 'operator' },
    });
    expect(sources['access.oidc.role_map']).toMatchObject({ from: 'file', line: 6 });
    expect(JSON.stringify(redactConfig(config))).not.toContain('hunter2');
  });

  it('reads the role map from the environment as JSON', async () => {
    const { config } = await load(OIDC, { QUORATE_ACCESS__OIDC__ROLE_MAP: '{"staff":"viewer"}' });
    expect(config.access.oidc?.role_map).toEqual({ staff: 'viewer' });
    expect(await loadError(OIDC, { QUORATE_ACCESS__OIDC__ROLE_MAP: 'staff=viewer' })).toContain(
      'QUORATE_ACCESS__OIDC__ROLE_MAP access.oidc.role_map = "staff=viewer": must map each string to one of member, viewer, operator, admin',
    );
  });

  it('rejects an unknown role, and reports its line', async () => {
    expect(await loadError(`${OIDC}    role_map:\n      admins: admin\n      my.staff: root\n`)).toContain(
      'quorate.yaml:8 access.oidc.role_map.my.staff = "root": must map each string to one of member, viewer, operator, admin',
    );
    expect(await loadError(`${OIDC}    default_role: root\n`)).toContain(
      'quorate.yaml:6 access.oidc.default_role = "root": must be one of member, viewer, operator, admin',
    );
  });

  it('rejects an HTTP issuer and two sources for the client secret, without showing the secret', async () => {
    const text = await loadError(
      `${OIDC.replace('https:', 'http:')}    client_secret_path: /etc/secret\n    default_role: viewer\n`,
    );
    expect(text).toContain('quorate.yaml:3 access.oidc.issuer = "http://id.example.com": must use https');
    expect(text).toContain(
      'quorate.yaml:5 access.oidc.client_secret = (hidden): cannot be set together with access.oidc.client_secret_path',
    );
    expect(text).not.toContain('hunter2');
  });

  it('reports a missing required key', async () => {
    expect(await loadError('access:\n  oidc:\n    client_id: quorate\n')).toContain(
      'quorate.yaml:2 access.oidc.issuer: is required',
    );
  });
});
