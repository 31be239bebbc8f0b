// The steps of `npm test`, in the order they run. A new static check is one more row here.
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { root } from './paths.mjs';

const bin = (...path) => join(root, 'node_modules', ...path);
const biome = bin('@biomejs', 'biome', 'bin', 'biome');
const script = (name) => join(root, 'scripts', 'checks', name);

/**
 * Static checks. Each is a program that exits with 0 when all is well and explains itself when not. The projects are checked side by side, so each takes
 * one checker: several look at the same types again, for twice the processor time.
 *
 * @type {{ name: string, commands: string[][] }[]}
 */
export const checks = [
  { name: 'format, lint', commands: [[biome, 'check', '--error-on-warnings', '--max-diagnostics=none', '.']] },
  { name: 'types', commands: typescriptProjects().map((dir) => [bin('typescript', 'bin', 'tsc'), '--noEmit', '--checkers', '1', '-p', dir]) },
  { name: 'import graph', commands: [[script('import-graph.mjs')]] },
  { name: 'terminology', commands: [[script('terminology.mjs')]] },
  { name: 'dead code', commands: [[bin('knip', 'bin', 'knip.js'), '--no-progress', '--no-config-hints']] },
];

/**
 * Test projects of vitest.config.ts, the quick ones first.
 *
 * - `repeats`: failed files are run once more (see `runVitestProject`). Projects that run whole clusters never set it,
 *   because a retry would hide a race that breaks a guarantee only now and then.
 * - `isLong`: only `npm run test:all` runs the project.
 * - `etcd`: runs `project` with that minor version of etcd, unless set-up chose the same version.
 */
export const projects = [
  { name: 'unit', needs: {} },
  { name: 'int', needs: { etcd: true, build: true, qemu: true }, repeats: true },
  { name: 'pages', needs: { build: true, chromium: true }, repeats: true },
  { name: 'story', needs: { etcd: true, build: true, qemu: true } },
  ...['3.5', '3.6', '3.7'].map((etcd) => ({
    name: `etcd-${etcd}`,
    project: 'versions',
    etcd,
    needs: { etcd: true, etcdVersions: true, build: true },
    isLong: true,
  })),
  { name: 'drills', needs: { etcd: true, etcdVersions: true, build: true, chromium: true, qemu: true, debianGuest: true }, isLong: true },
];

/** Every workspace with sources to check. */
function typescriptProjects() {
  const parents = ['packages', 'apps'].flatMap((parent) => readdirSync(join(root, parent)).map((name) => join(parent, name)));
  return [...parents, 'e2e'].filter((dir) => existsSync(join(root, dir, 'tsconfig.json')) && existsSync(join(root, dir, 'src')));
}
