/**
 * Finishes the export: lets pages find their files beside themselves, tells the service worker which files there are, then puts a Brotli and a gzip twin
 * beside every text file. The daemon sends them as they are and compresses nothing itself.
 */
import { createHash } from 'node:crypto';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { promisify } from 'node:util';
import { brotliCompress, constants, gzip } from 'node:zlib';

const TEXT = /\.(html|js|css|svg|txt|json)$/;
/** Below this the headers outweigh what is saved. */
const SMALLEST_BYTES = 512;
/** What the page needs without its replica: pages, scripts, styles. Not the router's own files: the page never asks for them. */
const SHELL = /^(?!404|_not-found|docs)[^/]*\.html$|^_next\/static\/.*\.(js|css)$|^[^/]*\.(js|svg)$/;
const out = path.join(import.meta.dirname, 'out');

/** Runs before everything else: it tells the other scripts where they lie. */
const FIRST_SCRIPT = '<script src="/early.js"></script>';

// Documents are read now and then: twice more of each would be a tenth of the package.
const names = (await readdir(out, { recursive: true }))
  .filter((name) => TEXT.test(name) && !/^docs[./]/.test(name))
  .sort();
await Promise.all(names.filter((name) => /^(?!404|_not-found)[^/]*\.html$/.test(name)).map(makeRelative));
await writeServiceWorker(names.filter((name) => SHELL.test(name) && name !== 'sw.js'));
await Promise.all(names.map(compress));

/**
 * All pages lie in one directory, so they work below any path that a proxy takes away from the address. Only the page for what is not there may be shown
 * anywhere, and keeps addresses from the root.
 */
async function makeRelative(name) {
  const file = path.join(out, name);
  const html = await readFile(file, 'utf8');
  if (!html.includes(FIRST_SCRIPT)) throw new Error(`${name} does not begin with early.js`);
  const ordered = html.replace(FIRST_SCRIPT, '').replace('<head>', `<head>${FIRST_SCRIPT}`);
  await writeFile(file, ordered.replaceAll(/(?<=["])\/(?=_next\/|early\.js|icon\.svg)/g, './'));
}

async function writeServiceWorker(shell) {
  const digest = createHash('sha256');
  for (const name of shell) digest.update(name).update(await readFile(path.join(out, name)));
  const file = path.join(out, 'sw.js');
  const source = await readFile(file, 'utf8');
  const addresses = shell.map((name) => name.replace(/^index\.html$/, '').replace(/\.html$/, ''));
  await writeFile(
    file,
    source
      .replace("'development'", `'${digest.digest('hex').slice(0, 16)}'`)
      .replace('const FILES = []', `const FILES = ${JSON.stringify(addresses)}`),
  );
}

async function compress(name) {
  const file = path.join(out, name);
  const content = await readFile(file);
  if (content.length < SMALLEST_BYTES) return;
  const [brotli, zipped] = await Promise.all([
    promisify(brotliCompress)(content, { params: { [constants.BROTLI_PARAM_SIZE_HINT]: content.length } }),
    promisify(gzip)(content, { level: 9 }),
  ]);
  await Promise.all([writeFile(`${file}.br`, brotli), writeFile(`${file}.gz`, zipped)]);
}
