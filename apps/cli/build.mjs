// Bundles `quorate` into dist/quorate.mjs, a single file that needs only Node.js, and packs the client library.
//
// Node.js parses the whole of a module before it runs, which would be a third of the time of a short command. The
// program is therefore split into chunks at each `import()`. The file contains them as strings, and compiles a chunk
// when it is first imported. A package that is loaded with `import()` must have ES modules.
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs';
import { basename } from 'node:path';
import { bundleOptions } from '@quorate/daemon/bundle-options';
import { build, transform } from 'esbuild';
import { packClient } from './pack-client.mjs';

const { banner, ...options } = bundleOptions;
const { outputFiles } = await build({
  ...options,
  entryPoints: ['src/main.ts'],
  splitting: true,
  outdir: 'dist',
  write: false,
});

/** Code that is compiled from a string has no module loader, so each chunk becomes a CommonJS module. */
const toEntry = async ({ path, text }) => {
  const { target, platform } = options;
  const supported = { 'dynamic-import': false };
  const { code } = await transform(text, { target, platform, supported, format: 'cjs', minify: true });
  return `'./${basename(path)}': '${code.replaceAll(/[\\']/g, '\\$&').replaceAll('\n', '\\n')}',`;
};

const program = `${banner.js}
const chunks = {
${(await Promise.all(outputFiles.map(toEntry))).join('\n')}
};
const { compileFunction } = require('node:vm');
const modules = {};
const load = (name) => {
  if (!Object.hasOwn(chunks, name)) return require(name);
  if (modules[name] === undefined) {
    const module = { exports: {} };
    compileFunction('"use strict";' + chunks[name], ['module', 'require'], { filename: name })(module, load);
    modules[name] = module;
  }
  return modules[name].exports;
};
load('./main.js');
`;
mkdirSync('dist', { recursive: true });
writeFileSync('dist/quorate.mjs', program);
chmodSync('dist/quorate.mjs', 0o755);
await packClient('dist/quorate-client.tgz');
