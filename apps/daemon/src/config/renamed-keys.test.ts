import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type LoadConfigOptions, loadConfig } from './load-config';

let dir = '';
beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-config-'));
});
afterAll(() => rm(dir, { recursive: true, force: true }));

const load = async (yaml: string, overrides: Partial<LoadConfigOptions> = {}) => {
  const path = join(dir, 'quorate.yaml');
  await writeFile(path, yaml);
  const loaded = await loadConfig({ path, explicitPath: true, env: {}, flags: {}, ...overrides });
  return { ...loaded, warnings: loaded.warnings.map((warning) => warning.replace(`${dir}/`, '')) };
};

describe('renamed configuration keys', () => {
  it('loads old keys from the file, with a warning that names the line and the new key', async () => {
    const { config, warnings, sources } = await load(
      'virtual:\n  address: 192.0.2.7\n  load_balanced: true\nworkers:\n  backup:\n    each: true\n',
    );
    expect(config.virtual_ip).toEqual({ address: '192.0.2.7', load_balanced: true });
    expect(config.workers.backup.per_replica).toBe(true);
    expect(sources['workers.backup.per_replica']).toMatchObject({ from: 'file', line: 6 });
    expect(warnings).toEqual([
      'quorate.yaml:2: virtual.address is deprecated; rename it to virtual_ip.address',
      'quorate.yaml:3: virtual.load_balanced is deprecated; rename it to virtual_ip.load_balanced',
      'quorate.yaml:6: workers.backup.each is deprecated; rename it to workers.backup.per_replica',
    ]);
  });

  it('loads old keys from the environment and flags, which override the file', async () => {
    const { config, warnings } = await load('maintenance:\n  auto_defragment: true\n', {
      env: { QUORATE_MAINTENANCE__AUTO_RECLAIM: 'false' },
      flags: { 'membership.admitted_by': 'operator' },
    });
    expect([config.maintenance.auto_defragment, config.membership.admission_role]).toEqual([false, 'operator']);
    expect(warnings).toEqual([
      'QUORATE_MAINTENANCE__AUTO_RECLAIM is deprecated; rename it to QUORATE_MAINTENANCE__AUTO_DEFRAGMENT',
      'membership.admitted_by is deprecated; rename it to membership.admission_role',
    ]);
  });

  it('ignores an old key if the same source sets the new key', async () => {
    const { config, warnings } = await load('membership:\n  admitted_by: operator\n  admission_role: admin\n');
    expect(config.membership.admission_role).toBe('admin');
    expect(warnings).toEqual([
      'quorate.yaml:2: membership.admitted_by is deprecated and is ignored because membership.admission_role is also set',
    ]);
  });

  it('accepts an empty old section, and rejects an unknown key in it', async () => {
    expect((await load('virtual:\n')).warnings).toEqual([]);
    await expect(load('virtual:\n  adress: 192.0.2.7\n')).rejects.toMatchObject({ code: 'CONFIG_INVALID' });
  });
});
