// The scripts install the dependencies themselves, so they must load in a fresh clone without node_modules.

import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { expect, it } from 'vitest';
import { parseSource } from './imports.mjs';
import { root } from './paths.mjs';

/** Returns the npm packages that a file imports statically, either directly or through other files. */
const findStaticPackageImports = (file) =>
  parseSource(file, readFileSync(file, 'utf8'))
    .imports.filter(({ isDynamic, target }) => !isDynamic && !target.startsWith('node:'))
    .flatMap(({ target }) =>
      target.startsWith('.')
        ? findStaticPackageImports(join(dirname(file), target))
        : [`${target} in ${relative(root, file)}`],
    );

it.each(readdirSync(join(root, 'scripts')).filter((name) => name.endsWith('.mjs')))(
  'scripts/%s loads without any installed packages',
  (name) => {
    expect(findStaticPackageImports(join(root, 'scripts', name))).toEqual([]);
  },
);
