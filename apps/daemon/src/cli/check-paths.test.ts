import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { beforeEach, expect, it } from 'vitest';
import { loadConfig } from '../config/load-config';
import { checkConfiguredPaths } from './check-paths';

const SHIPPED_UNITS_DIR = fileURLToPath(new URL('../../../../deploy', import.meta.url));

let dir: string;
beforeEach(async () => {
  const created = await mkdtemp(join(tmpdir(), 'quorate-places-'));
  dir = created;
  return () => rm(created, { recursive: true, force: true });
});
const check = async (text: string, units: readonly string[]) => {
  const path = join(dir, 'quorate.yaml');
  await writeFile(path, text);
  return checkConfiguredPaths(await loadConfig({ path, explicitPath: true, env: {}, flags: {} }), units);
};

it('reports paths that the systemd unit cannot access, with the drop-in that fixes them', async () => {
  const text =
    'data_dir: /opt/quorate\nworkers:\n  commands: /home/tool,/media/tool\n  backup:\n    dir: /media/backups\n';
  await expect(check(text, [SHIPPED_UNITS_DIR])).rejects.toMatchObject({
    code: 'CONFIG_INVALID',
    message: expect.stringMatching(
      /quorate\.yaml:1 data_dir = "\/opt\/quorate": the systemd service has no write access to this path because .*ProtectSystem=strict(.|\n)*:5 workers\.backup\.dir/,
    ),
    hint: expect.stringContaining('mkdir -p -m 0700 /opt/quorate /media/backups'),
    data: {
      dropIn:
        '[Service]\nProtectHome=tmpfs\nReadWritePaths=/opt/quorate\nReadWritePaths=/media/backups\nBindReadOnlyPaths=/home/tool',
    },
  });
});

it('accepts paths that the shipped unit allows', async () => {
  await check('workers:\n  backup:\n    dir: /var/backups/quorate\n', [SHIPPED_UNITS_DIR]);
  await check('{}', [SHIPPED_UNITS_DIR]);
});

it('requires no drop-in if no unit is installed', async () => {
  await check(`data_dir: /opt/quorate\nworkers:\n  backup:\n    dir: ${join(dir, 'new')}\n`, [dir]);
});
