// Builds the additional etcd versions that the long suites use: the newer minor versions, and one release before
// 3.5.20, whose data is incompatible with them.
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { etcdPrograms } from './etcd-programs.mjs';
import { capture, which } from './exec.mjs';
import { etcdBin, etcdVersionsDir, root } from './paths.mjs';
import { SetupProblem } from './problem.mjs';

/** The exact versions, keyed by the names that tests use for them. */
export const etcdVersions = JSON.parse(readFileSync(join(root, 'scripts/lib/etcd-versions.json'), 'utf8'));

/**
 * Builds the missing versions from source through the Go module proxy. Each build takes a few minutes and is cached.
 *
 * @param {{ log: (line: string) => void }} options
 * @throws {SetupProblem} with the missing version and how to obtain it
 */
export async function ensureEtcdVersions({ log }) {
  for (const version of Object.values(etcdVersions)) {
    const bin = join(etcdVersionsDir, version);
    if (etcdPrograms.every((name) => existsSync(join(bin, name)))) continue;
    log(`building etcd ${version} for the upgrade tests`);
    try {
      await buildEtcd(version, bin);
    } catch (error) {
      if (!(error instanceof SetupProblem)) throw error;
      const detail = [
        error.message,
        error.detail,
        `Alternatively, copy ${etcdPrograms.join(', ')} from etcd ${version} into ${bin}.`,
      ]
        .filter(Boolean)
        .join('\n');
      throw new SetupProblem(`etcd ${version} is missing and is required for the upgrade tests`, {
        detail,
        cause: error,
      });
    }
  }
}

/**
 * Returns the Go command that setup provided, or else the installed one.
 *
 * @throws {SetupProblem} if Go is not installed
 */
export function findGo() {
  const go = which('go', [etcdBin, process.env.PATH ?? '', '/usr/local/go/bin'].join(delimiter));
  if (go !== undefined) return go;
  throw new SetupProblem('Go was not found', { detail: 'Install Go 1.27 or newer and add "go" to the PATH.' });
}

/**
 * Builds the three etcd programs of a version into the directory `bin`. An interrupted build leaves `bin` unchanged.
 *
 * @throws {SetupProblem} if Go is not installed or the build fails
 */
export async function buildEtcd(version, bin) {
  const go = findGo();
  mkdirSync(etcdVersionsDir, { recursive: true });
  const dir = mkdtempSync(join(etcdVersionsDir, 'build-'));
  try {
    // Use a temporary module, because "go install PACKAGE@VERSION" rejects modules that have replace directives.
    writeFileSync(join(dir, 'go.mod'), 'module build\n\ngo 1.27\n');
    writeFileSync(
      join(dir, 'main.go'),
      'package main\n\nimport _ "go.etcd.io/etcd/server/v3/etcdmain"\n\nfunc main() {}\n',
    );
    const sources = { etcd: 'server', etcdctl: 'etcdctl', etcdutl: 'etcdutl' };
    const modules = Object.values(sources).map((name) => `go.etcd.io/etcd/${name}/v3@v${version}`);
    const builds = Object.entries(sources).map(([program, source]) => [
      'build',
      '-mod=mod',
      '-o',
      join(dir, 'bin', program),
      `go.etcd.io/etcd/${source}/v3`,
    ]);
    for (const args of [['get', ...modules], ...builds]) {
      // Without cgo the programs are static, like the etcd project's releases, so they can be packaged for other hosts.
      const { status, stderr } = await capture(go, args, { cwd: dir, env: { ...process.env, CGO_ENABLED: '0' } });
      if (status !== 0)
        throw new SetupProblem(`"go ${args[0]}" failed`, { detail: stderr.trim().split('\n').slice(-5).join('\n') });
    }
    rmSync(bin, { recursive: true, force: true });
    renameSync(join(dir, 'bin'), bin);
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
}
