import { describe, expect, it } from 'vitest';
import { checkImports } from './import-rules.mjs';

const DAEMON = 'apps/daemon/src';

/** The files that the test cases import. */
const FIXTURES = {
  'packages/core/src/version.ts': 'export const version = 1;',
  'packages/core/src/storage/pool-types.ts': 'export const POOL_TYPES = {\n  dir: {\n  },\n  lvm: {\n  },\n};',
  'apps/agent/src/pools/lvm/tools.ts': 'export const tools = 1;',
  'packages/kit/src/clock.ts': 'export const clock = 1;',
  'packages/pki/src/leaf.ts': 'export const leaf = 1;',
  [`${DAEMON}/platform/store/keys.ts`]: "export const nodes = '/quorate/nodes/';",
  [`${DAEMON}/modules/cluster/join/saga.ts`]: 'export const saga = 1;',
  [`${DAEMON}/api/router.ts`]: 'export type AppRouter = 1;',
  [`${DAEMON}/main/run.ts`]: 'export const run = 1;',
  'apps/web/src/ui/button.tsx': 'export const Button = 1;',
  'apps/web/src/features/replicas/table.tsx': 'export const Table = 1;',
};

const check = (files) => checkImports(new Map(Object.entries({ ...FIXTURES, ...files })));

describe('the import check', () => {
  it('reports a cycle of type imports in the simulator', () => {
    const files = {
      'sim/src/kernel/a.ts': "import type { B } from './b';",
      'sim/src/kernel/b.ts': "import type { A } from './a';",
    };
    expect(check(files)).toEqual([expect.stringContaining('import cycle: sim/src/kernel/a.ts')]);
  });

  it.each([
    [`${DAEMON}/modules/vms/state/x.ts`, "import { saga } from '../../cluster/join/saga';"],
    [`${DAEMON}/modules/cluster/status/x.ts`, "import { saga } from '../join/saga';"],
    [`${DAEMON}/modules/cluster/status/x.ts`, "import { leaf } from '@quorate/pki/leaf';"],
    [`${DAEMON}/modules/jobs/x.test.ts`, "import { run } from '../../main/run';"],
    ['packages/etcd/src/x.int.test.ts', "import { leaf } from '@quorate/pki/leaf';"],
    ['apps/web/src/lib/x.ts', "import type { AppRouter } from '@quorate/daemon/router';"],
    ['apps/web/src/app/x.tsx', "import { Table } from '@/features/replicas/table';"],
    ['apps/agent/src/pools/lvm/x.ts', "import { tools } from './tools'; const isLvm = pool.type === 'lvm';"],
    ['apps/agent/src/pools/drivers.ts', "import { tools } from './lvm/tools';"],
    ['apps/agent/src/vms/x.ts', "const local = { type: 'dir' }; const isDir = field === 'dir';"],
  ])('accepts %s with %s', (path, text) => {
    expect(check({ [path]: text })).toEqual([]);
  });

  it.each([
    ['kit must not import pki', 'packages/kit/src/x.ts', "import { leaf } from '@quorate/pki/leaf';"],
    ['etcd must not import pki', 'packages/etcd/src/x.ts', "import { leaf } from '@quorate/pki/leaf';"],
    ['agent must not import daemon', 'apps/agent/src/x.ts', "import type { AppRouter } from '@quorate/daemon/router';"],
    ['core must not import kit', 'packages/core/src/x.test.ts', "import { clock } from '@quorate/kit/clock';"],
    ['must not import modules/cluster', `${DAEMON}/modules/jobs/x.ts`, "import { saga } from '../cluster/join/saga';"],
    ['api must not import main', `${DAEMON}/api/x.ts`, "import type { run } from '../main/run';"],
    ['is in no layer of daemon', `${DAEMON}/util/x.ts`, 'export const x = 1;'],
    ['must not import Node.js built-in modules', 'packages/core/src/x.ts', "import { readFileSync } from 'fs';"],
    ['a storage pool can hang', 'apps/agent/src/pools/x.ts', "import { stat } from 'node:fs/promises';"],
    ['a storage pool can hang', 'packages/qemu/src/disk-x.ts', "import fs from 'node:fs';"],
    ['omit the unused parts of zod', 'packages/core/src/x.ts', "import { z } from 'zod';"],
    ['core must not import React', 'packages/core/src/x.ts', "import { jsx } from 'react/jsx-runtime';"],
    ['import core by its package name', 'packages/kit/src/x.ts', "import { version } from '../../core/src/version';"],
    ['web must not import daemon', 'apps/web/src/lib/x.ts', "import { AppRouter } from '@quorate/daemon/router';"],
    ['e2e must not import daemon', 'e2e/src/x.e2e.ts', "import { run } from '@quorate/daemon/main/run';"],
    [
      'must not import each other',
      'apps/web/src/features/join-tokens/x.tsx',
      "import { Table } from '../replicas/table';",
    ],
    ['ui must not import features', 'apps/web/src/ui/x.tsx', "import { Table } from '@/features/replicas/table';"],
    ['contains an etcd key literal', `${DAEMON}/platform/store/x.ts`, 'const key = `/quorate/jobs/${id}`;'],
    ['may read environment variables', 'packages/kit/src/x.ts', "import { env } from 'node:process';"],
    ['may start processes', 'packages/host/src/x.ts', "import { spawn } from 'node:child_process';"],
    ['compares a pool type', 'apps/agent/src/vms/x.ts', "const isLvm = volume.pool.type === 'lvm';"],
    ['compares a pool type', 'apps/web/src/lib/x.ts', "pools.filter(({ type }) => type !== 'dir');"],
    ['compares a pool type', 'apps/cli/src/x.ts', "switch (pool.type) { case 'dir': break; }"],
    ['compares a pool type', 'apps/cli/src/x.ts', "const isKnown = ['lvm'].includes(type);"],
    ['may split a full name', 'packages/core/src/vms/x.ts', "import { parseFullName } from '../version';"],
    ['may import this storage driver', 'apps/agent/src/vms/x.ts', "import { tools } from '../pools/lvm/tools';"],
  ])('reports "%s"', (message, path, text) => {
    const problems = check({ [path]: text });
    expect(problems).toEqual([expect.stringContaining(message)]);
    expect(problems[0]).toContain(path);
  });

  it('finds a cycle that consists of type imports and re-exports', () => {
    const [a, b, c] = ['a', 'b', 'c'].map((name) => `packages/kit/src/${name}.ts`);
    const problems = check({
      [a]: "import type { B } from './b';",
      [b]: "export { c } from './c';",
      [c]: "export type A = import('./a').A;",
    });
    expect(problems).toEqual([`import cycle: ${a} -> ${b} -> ${c} -> ${a}`]);
  });

  it('finds folders that import each other, also through a subfolder, but ignores tests', () => {
    const dir = `${DAEMON}/modules/storage`;
    const files = {
      [`${dir}/pools/deps.ts`]: 'export const deps = 1;',
      [`${dir}/vms/record.ts`]: 'export const record = 1;',
      [`${dir}/vms/ha/failover.ts`]: "import { deps } from '../../pools/deps';\nimport { record } from '../record';",
    };
    const importsVms = "import { record } from '../vms/record';";
    expect(check({ ...files, [`${dir}/pools/scan.test.ts`]: importsVms })).toEqual([]);
    expect(check({ ...files, [`${dir}/pools/scan.ts`]: importsVms })).toEqual([
      expect.stringContaining(`folders import each other: ${dir}/pools -> ${dir}/vms -> ${dir}/pools`),
    ]);
  });

  it('ignores imports in comments and strings', () => {
    const statement = "import { leaf } from '@quorate/pki/leaf'";
    expect(check({ 'packages/kit/src/x.ts': `// ${statement};\nconst hint = "${statement}";` })).toEqual([]);
  });

  it.each([
    "import '@quorate/pki/leaf';",
    "export * from '@quorate/pki/leaf';",
    "const leaf = await import('@quorate/pki/leaf');",
    "const leaf = require('@quorate/pki/leaf');",
  ])('reports the line of %s', (statement) => {
    const problems = check({ 'packages/kit/src/x.ts': `// ${'…'.repeat(40)}\n\n${statement}\n\n` });
    expect(problems).toEqual([expect.stringContaining('x.ts:3 imports @quorate/pki/leaf')]);
  });

  it('reports a file that cannot be parsed', () => {
    expect(check({ 'packages/kit/src/x.ts': 'import {' })).toEqual([expect.stringContaining('syntax error')]);
  });
});
