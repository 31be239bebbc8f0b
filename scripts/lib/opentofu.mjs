// Provides Go and OpenTofu for the tests of the provider. Go also builds etcd. Neither needs root.
import { mkdirSync, rmSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { unpackDebianPackages } from './apt.mjs';
import { capture, which } from './exec.mjs';
import { toolsDir } from './paths.mjs';
import { SetupProblem } from './problem.mjs';
import { ensureCondaProgram, linkProgram } from './provide-program.mjs';

/** Keep this in sync with the provider's go.mod. */
const GO_MINOR = 27;
const OPENTOFU_PACKAGE = 'opentofu=1.11';

/**
 * Links `go` and `tofu` into `.quorate/tools/bin`, which tests search first. An installed program is preferred.
 * Otherwise, Go comes from Debian, and OpenTofu comes from conda-forge because Debian has no package for it.
 *
 * @param {{ log: (line: string) => void }} options
 * @throws {SetupProblem} if a program is missing and cannot be downloaded
 */
export async function ensureOpenTofu({ log }) {
  await ensureGo({ log });
  await ensureCondaProgram({ program: 'tofu', title: 'OpenTofu', spec: OPENTOFU_PACKAGE, log });
}

/** Links only `go`, as `ensureOpenTofu` does. */
export function ensureGo({ log }) {
  return linkProgram('go', () => provideGo(log));
}

async function provideGo(log) {
  const installed = which('go', [process.env.PATH ?? '', '/usr/local/go/bin'].join(delimiter));
  const version = installed === undefined ? '' : (await capture(installed, ['version'])).stdout;
  if (Number(/go1\.(\d+)/.exec(version)?.[1]) >= GO_MINOR) return installed;
  log(`downloading Go 1.${GO_MINOR} from Debian`);
  const target = join(toolsDir, 'go');
  const dir = join(target, 'download');
  mkdirSync(dir, { recursive: true });
  try {
    const packages = [`golang-1.${GO_MINOR}-go`, `golang-1.${GO_MINOR}-src`];
    await unpackDebianPackages({ suite: 'forky', packages, dir, target });
  } catch (error) {
    const detail = `Install Go 1.${GO_MINOR} or newer.`;
    throw new SetupProblem(`Go was not found, and ${error.message}`, { detail, cause: error });
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
  return join(target, `usr/lib/go-1.${GO_MINOR}/bin/go`);
}
