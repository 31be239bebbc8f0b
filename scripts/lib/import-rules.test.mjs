import { describe, expect, it } from 'vitest';
import { checkImports } from './import-rules.mjs';

/** A repository of the given files plus the ones the cases import. */
const check = (files) => checkImports(new Map(Object.entries({ ...neighbours, ...files })));

const neighbours = {
  'packages/core/src/version.ts': 'export const version = 1;',
  'apps/daemon/src/kit/clock.ts': 'export const clock = 1;',
  'apps/daemon/src/pki/leaf.ts': 'export const leaf = 1;',
  'apps/daemon/src/store/keys.ts': "export const nodes = '/quorate/nodes/';",
  'apps/daemon/src/services/join/saga.ts': 'export const saga = 1;',
  'apps/daemon/src/api/trpc/router.ts': 'export type AppRouter = 1;',
  'apps/daemon/src/main.ts': 'export const run = 1;',
  'apps/web/src/ui/button.tsx': 'export const Button = 1;',
  'apps/web/src/features/members/table.tsx': 'export const Table = 1;',
};

describe('the import check', () => {
  it('accepts imports down the staircase, of core by name, and of the router as a type', () => {
    expect(
      check({
        'apps/daemon/src/services/health/view.ts': "import { leaf } from '../../pki/leaf';\nimport type { version } from '@quorate/core/version';",
        'apps/daemon/src/cli/serve.ts': "import { run } from '../main';",
        'apps/web/src/lib/client.ts': "import type { AppRouter } from '@quorate/daemon/router';",
        'apps/web/src/app/page.tsx': "import { Table } from '@/features/members/table';",
        'e2e/src/ui/testing/page.ts': "import { start } from '@quorate/daemon/played-replica';",
      }),
    ).toEqual([]);
  });

  const violations = [
    ['an import up the staircase', 'apps/daemon/src/kit/up.ts', "import { leaf } from '../pki/leaf';", 'kit must not import pki, which is in a higher layer'],
    [
      'an import of a neighbour on the same step',
      'apps/daemon/src/etcd/side.ts',
      "import { leaf } from '../pki/leaf';",
      'etcd and pki must not import each other',
    ],
    ['a service that imports another', 'apps/daemon/src/services/health/x.ts', "import { saga } from '../join/saga';", 'must not import each other'],
    [
      'a room below that imports main',
      'apps/daemon/src/api/x.ts',
      "import type { run } from '../main';",
      'api must not import main, which is in a higher layer',
    ],
    ['a room the plan does not have', 'apps/daemon/src/util/x.ts', "import { clock } from '../kit/clock';", 'util is not a known module'],
    ['core that imports Node', 'packages/core/src/x.ts', "import { readFileSync } from 'fs';", 'core must not import Node.js built-in modules'],
    ['core that imports React', 'packages/core/src/x.ts', "import { jsx } from 'react/jsx-runtime';", 'core must not import React'],
    [
      'core that imports the daemon',
      'packages/core/src/x.ts',
      "import { clock } from '../../../apps/daemon/src/kit/clock';",
      'core must not import other workspace packages',
    ],
    [
      'core imported by path',
      'apps/daemon/src/kit/x.ts',
      "import { version } from '../../../../packages/core/src/version';",
      'core must be imported by its package name',
    ],
    ['a value import of the router', 'apps/web/src/lib/x.ts', "import { AppRouter } from '@quorate/daemon/router';", 'the only allowed import from the daemon'],
    [
      'an import into the daemon by path',
      'e2e/src/x.ts',
      "import type { clock } from '../../apps/daemon/src/kit/clock';",
      'the only allowed import from the daemon',
    ],
    [
      'a drill that plays a replica',
      'e2e/src/drills/x.e2e.ts',
      "import { start } from '@quorate/daemon/played-replica';",
      'the only allowed import from the daemon',
    ],
    ['a feature that imports another', 'apps/web/src/features/tokens/x.tsx', "import { Table } from '../members/table';", 'must not import each other'],
    [
      'ui that imports a feature',
      'apps/web/src/ui/x.tsx',
      "import { Table } from '@/features/members/table';",
      'ui must not import features, which is in a higher layer',
    ],
    ['the dashboard imported by e2e', 'e2e/src/y.ts', "import { Button } from '../../apps/web/src/ui/button';", 'e2e must not import web'],
    ['a key spelled outside store/keys', 'apps/daemon/src/store/x.ts', 'const key = `/quorate/jobs/' + '${id}`;', 'contains an etcd key literal'],
    [
      'the environment imported outside config',
      'apps/daemon/src/kit/x.ts',
      "import { env } from 'node:process';",
      'only config may read environment variables',
    ],
    ['a process started outside etcd/process and kit/exec', 'apps/daemon/src/host/x.ts', "import { spawn } from 'node:child_process';", 'start processes'],
  ];
  it.each(violations)('refuses %s', (_name, path, text, words) => {
    const problems = check({ [path]: text });
    expect(problems.join('\n')).toContain(words);
    expect(problems[0]).toContain(path);
  });

  it('finds a cycle that goes through type imports only', () => {
    const problems = check({
      'apps/daemon/src/kit/a.ts': "import type { B } from './b';",
      'apps/daemon/src/kit/b.ts': "export { c } from './c';",
      'apps/daemon/src/kit/c.ts': "export type A = import('./a').A;",
    });
    expect(problems).toEqual(['import cycle: apps/daemon/src/kit/a.ts -> apps/daemon/src/kit/b.ts -> apps/daemon/src/kit/c.ts -> apps/daemon/src/kit/a.ts']);
  });

  it('does not read imports out of comments and strings', () => {
    expect(check({ 'apps/daemon/src/kit/x.ts': "// import { leaf } from '../pki/leaf';\nconst hint = \"import { leaf } from '../pki/leaf'\";" })).toEqual([]);
  });

  it.each(["import '../pki/leaf';", "export * from '../pki/leaf';", "const leaf = await import('../pki/leaf');", "const leaf = require('../pki/leaf');"])(
    'reports the line of %s',
    (statement) => {
      const problems = check({ 'apps/daemon/src/kit/x.ts': `// ${'…'.repeat(40)}\n\n${statement}\n\n` });
      expect(problems).toEqual([expect.stringContaining('kit/x.ts:3 imports ../pki/leaf')]);
    },
  );

  it('reports a file that cannot be parsed', () => {
    expect(check({ 'apps/daemon/src/kit/x.ts': 'import {' })).toEqual([expect.stringContaining('syntax error')]);
  });

  it('lets tests use a neighbour, and not a higher step', () => {
    const imports = { 'apps/daemon/src/etcd/x.int.test.ts': "import { leaf } from '../pki/leaf';" };
    expect(check(imports)).toEqual([]);
    expect(check({ 'apps/daemon/src/kit/x.test.ts': "import { leaf } from '../pki/leaf';" })).toHaveLength(1);
  });
});
