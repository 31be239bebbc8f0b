import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { expect, it } from 'vitest';
import { parseSource } from './imports.mjs';
import { root } from './paths.mjs';

/** The packages that Node.js looks for before it runs the first line of this file. */
const packagesOf = (file) =>
  parseSource(file, readFileSync(file, 'utf8'))
    .imports.filter(({ isDynamic, target }) => !isDynamic && !target.startsWith('node:'))
    .flatMap(({ target }) =>
      target.startsWith('.') ? packagesOf(join(dirname(file), target)) : [`${target} in ${relative(root, file)}`],
    );

it.each(readdirSync(join(root, 'scripts')).filter((name) => name.endsWith('.mjs')))(
  'scripts/%s begins without any package installed',
  (name) => {
    expect(packagesOf(join(root, 'scripts', name))).toEqual([]);
  },
);
