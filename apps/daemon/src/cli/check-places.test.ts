import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { beforeEach, expect, it } from 'vitest';
import { loadConfig } from '../config/load-config';
import { checkPlaces } from './check-places';

const SHIPPED = fileURLToPath(new URL('../../../../deploy', import.meta.url));

let dir: string;
beforeEach(async () => {
  const made = await mkdtemp(join(tmpdir(), 'quorate-places-'));
  dir = made;
  return () => rm(made, { recursive: true, force: true });
});
const check = async (text: string, units: readonly string[]) => {
  const path = join(dir, 'quorate.yaml');
  await writeFile(path, text);
  return checkPlaces(await loadConfig({ path, explicitPath: true, env: {}, flags: {} }), units);
};

it('judges places as the service will see them, and says what its unit needs', async () => {
  const text =
    'data_dir: /opt/quorate\nworkers:\n  pools: /home/isos,/media/isos\n  backup:\n    dir: /media/backups\n';
  await expect(check(text, [SHIPPED])).rejects.toMatchObject({
    code: 'CONFIG_INVALID',
    message: expect.stringMatching(
      /quorate\.yaml:1 data_dir = "\/opt\/quorate": the systemd service has no write access to this path because .*ProtectSystem=strict(.|\n)*:5 workers\.backup\.dir/,
    ),
    hint: expect.stringContaining('mkdir -p -m 0700 /opt/quorate /media/backups'),
    data: {
      dropIn:
        '[Service]\nProtectHome=tmpfs\nReadWritePaths=/opt/quorate\nReadWritePaths=/media/backups\nBindReadOnlyPaths=/home/isos',
    },
  });
});

it('has nothing against what the shipped unit allows', async () => {
  await check('workers:\n  backup:\n    dir: /var/backups/quorate\n', [SHIPPED]);
  await check('{}', [SHIPPED]);
});

it('asks for no drop-in where no unit is installed', async () => {
  await check(`data_dir: /opt/quorate\nworkers:\n  backup:\n    dir: ${join(dir, 'new')}\n`, [dir]);
});
