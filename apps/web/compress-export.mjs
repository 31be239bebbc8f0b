/**
 * Post-processes the Next.js static export. It makes asset URLs relative, writes the file list into the service worker,
 * and creates a Brotli and a gzip copy of each text file. The daemon serves these copies and does no compression
 * itself.
 */
import { createHash } from 'node:crypto';
import { copyFile, readdir, readFile, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { promisify } from 'node:util';
import { brotliCompress, constants, gzip } from 'node:zlib';

const TEXT_FILE = /\.(html|js|css|svg|txt|json)$/;
/** For smaller files, the extra headers outweigh the savings. */
const MIN_COMPRESSED_BYTES = 512;
/**
 * The files that the service worker caches: pages, scripts, styles and fonts. The Next.js router's data files are
 * excluded, because the dashboard never requests them.
 */
const CACHED_FILE = /^(?!404|_not-found|docs)[^/]*\.html$|^_next\/static\/.*\.(js|css|woff2)$|^[^/]*\.(js|svg)$/;
const out = path.join(import.meta.dirname, 'out');

/** This script must run first, because it determines the base path for the other scripts. */
const FIRST_SCRIPT = '<script src="/early.js"></script>';

// The documentation is not compressed. It is rarely read, and its two extra copies would be a tenth of the release
// package.
const names = (await readdir(out, { recursive: true })).filter((name) => !/^docs[./]/.test(name)).sort();
await Promise.all(names.filter((name) => /^(?!404|_not-found)[^/]*\.html$/.test(name)).map(makeRelative));
await writeServiceWorker(names.filter((name) => CACHED_FILE.test(name) && name !== 'sw.js'));
await Promise.all(names.filter((name) => TEXT_FILE.test(name)).map(compress));
// The SIL Open Font License must be distributed with the fonts.
for (const font of ['inter', 'jetbrains-mono'])
  await copyFile(
    new URL(import.meta.resolve(`@fontsource-variable/${font}/LICENSE`)),
    path.join(out, `LICENSE-${font}.txt`),
  );

/**
 * Makes the asset URLs of a page relative and moves `early.js` to the top. All pages are in one directory, so they then
 * work under any path prefix that a proxy strips. The 404 page can be served at any depth, so it keeps absolute URLs.
 */
async function makeRelative(name) {
  const file = path.join(out, name);
  const html = await readFile(file, 'utf8');
  if (!html.includes(FIRST_SCRIPT)) throw new Error(`${name} does not begin with early.js`);
  const ordered = html.replace(FIRST_SCRIPT, '').replace('<head>', `<head>${FIRST_SCRIPT}`);
  await writeFile(file, ordered.replaceAll(/(?<=["])\/(?=_next\/|early\.js|icon\.svg)/g, './'));
}

/** Writes the list of files to cache, and a hash of their contents as the cache version, into `sw.js`. */
async function writeServiceWorker(cachedFiles) {
  const digest = createHash('sha256');
  for (const name of cachedFiles) digest.update(name).update(await readFile(path.join(out, name)));
  const file = path.join(out, 'sw.js');
  const source = await readFile(file, 'utf8');
  const urls = cachedFiles.map((name) => name.replace(/^index\.html$/, '').replace(/\.html$/, ''));
  await writeFile(
    file,
    source
      .replace("'development'", `'${digest.digest('hex').slice(0, 16)}'`)
      .replace('const FILES = []', `const FILES = ${JSON.stringify(urls)}`),
  );
}

async function compress(name) {
  const file = path.join(out, name);
  const content = await readFile(file);
  if (content.length < MIN_COMPRESSED_BYTES) return;
  const [brotli, zipped] = await Promise.all([
    promisify(brotliCompress)(content, { params: { [constants.BROTLI_PARAM_SIZE_HINT]: content.length } }),
    promisify(gzip)(content, { level: 9 }),
  ]);
  await Promise.all([writeFile(`${file}.br`, brotli), writeFile(`${file}.gz`, zipped)]);
}
