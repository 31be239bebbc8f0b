/** Finds the restic programs that tests can use. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { findRestic } from '../commands';

type StockOptions = { program?: string; path: string; password: string; env?: Record<string, string> };

const TOOLS_DIR = join(import.meta.dirname, '../../../../.quorate/tools');

/** The restic that test nodes use, or null. Use it as `describe.skipIf(installedRestic === null)`. */
export const installedRestic = findRestic(`${join(TOOLS_DIR, 'bin')}:${process.env.PATH}`) ?? null;

/** The versions that setup has unpacked for the test class `restic-versions`. */
export const resticVersions = ['0.14', '0.18']
  .map((version) => ({ version, program: join(TOOLS_DIR, `restic-${version}`, 'restic') }))
  .filter(({ program }) => existsSync(program));

if (installedRestic === null)
  process.stderr.write('VM backup tests are skipped: restic is not installed (apt install restic).\n');

/** Runs restic directly on a repository, without any of Quorate's code. Returns its output, and throws if it fails. */
export const runStockRestic = async (
  { program = installedRestic ?? '', path, password, env }: StockOptions,
  args: readonly string[],
): Promise<Buffer> => {
  const options = { env: { ...env, RESTIC_PASSWORD: password }, encoding: 'buffer', maxBuffer: 2 ** 28 } as const;
  return (await promisify(execFile)(program, ['--no-cache', '--repo', path, ...args], options)).stdout;
};
