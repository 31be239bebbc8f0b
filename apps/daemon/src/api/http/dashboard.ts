/**
 * Serves the exported dashboard: exactly the files that were found, looked up by their address, so that no path can lead outside.
 * Every page gets a content security policy made of the hashes of its own inline scripts.
 */
import { createHash } from 'node:crypto';
import { readdir, readFile, stat } from 'node:fs/promises';
import path from 'node:path';
import fastifyStatic from '@fastify/static';
import type { FastifyInstance, FastifyReply } from 'fastify';

const IMMUTABLE = 'public, max-age=31536000, immutable';
/** Kept, but asked for anew each time (by ETag): a page must not outlive an upgrade. */
const REVALIDATE = 'no-cache';
const FIRST_PAGE = 'index.html';
const NOT_FOUND_PAGE = '404.html';
const COMPRESSED = /\.(br|gz)$/;
const OWN_ORIGIN = "connect-src 'self'";
/** Keeps the page in the browser: it fetches the files of this origin, and nothing else. */
const SERVICE_WORKER = 'sw.js';
const WORKER_POLICY = `default-src 'none'; ${OWN_ORIGIN}; frame-ancestors 'none'`;
const INLINE_SCRIPT = /<script(?![^>]*\ssrc\s*=)[^>]*>([\s\S]*?)<\/script>/gi;

export type Dashboard = {
  /** Answers 404 with the page made for that; false when there is none. */
  readonly sendNotFound: (reply: FastifyReply) => boolean;
};

/** Adds a route for all files of the directory. While it is missing or empty there is a note at "/". `isTls`: the listener speaks TLS itself. */
export const registerDashboard = async (
  fastify: FastifyInstance,
  { directory, isTls }: { readonly directory: string | null; readonly isTls: boolean },
): Promise<Dashboard> => {
  if (directory === null) return withoutDashboard(fastify);
  const shelf = createShelf(directory, isTls);
  await fastify.register(fastifyStatic, {
    root: directory,
    serve: false,
    preCompressed: true,
    cacheControl: false,
    dotfiles: 'deny',
  });
  fastify.route({
    method: ['GET', 'HEAD'],
    url: '/*',
    handler: async (request, reply) => {
      const address = (request.params as { '*': string })['*'];
      const { byAddress, policies } = await shelf.now(address);
      const file = byAddress.get(address);
      if (file !== undefined) return sendFile(reply, file, policies);
      return address === '' ? sendNote(reply) : reply.callNotFound();
    },
  });
  return {
    sendNotFound: (reply) => {
      const { policies } = shelf.last();
      if (!policies.has(NOT_FOUND_PAGE)) return false;
      sendFile(reply.code(404), NOT_FOUND_PAGE, policies);
      return true;
    },
  };
};

type Contents = { readonly byAddress: ReadonlyMap<string, string>; readonly policies: ReadonlyMap<string, string> };
type Shelf = {
  /** What there is for a request: read anew when an upgrade, or a build, has put other pages in place of those that were read. */
  readonly now: (address: string) => Promise<Contents>;
  readonly last: () => Contents;
};

/** Nothing is read before the first request: it is a tenth of a start, and most replicas never serve a page. */
const createShelf = (directory: string, isTls: boolean): Shelf => {
  const read = async (): Promise<Contents | null> => {
    const files = await listFiles(directory);
    if (!files.includes(FIRST_PAGE)) return null;
    return {
      byAddress: new Map(files.flatMap((file) => addressesOf(file).map((address) => [address, file]))),
      policies: await readPolicies({ directory, files, isTls }),
    };
  };
  let mark: string | null = null;
  let reading = Promise.resolve();
  let contents: Contents = { byAddress: new Map(), policies: new Map() };
  const readAnew = (): Promise<void> =>
    read().then(
      (found) => {
        contents = found ?? contents;
      },
      (error: unknown) => {
        mark = null;
        throw error;
      },
    );
  return {
    last: () => contents,
    now: async (address) => {
      // A file that is known and no page stays what it is: its name holds its hash.
      if (contents.byAddress.get(address)?.endsWith('.html') === false) return contents;
      const present = await markOf(directory);
      // Once for all who ask meanwhile.
      if (present !== null && present !== mark) {
        mark = present;
        reading = readAnew();
      }
      await reading;
      return contents;
    },
  };
};

/** Tells one build from the next; null while there is none, in the middle of an upgrade. */
const markOf = async (directory: string): Promise<string | null> => {
  const found = await stat(path.join(directory, FIRST_PAGE)).catch(() => null);
  return found === null ? null : `${found.ino} ${found.size} ${found.mtimeMs}`;
};

const sendFile = (reply: FastifyReply, file: string, policies: ReadonlyMap<string, string>): FastifyReply => {
  const policy = policies.get(file);
  if (file === SERVICE_WORKER)
    reply.header('content-security-policy', WORKER_POLICY).header('service-worker-allowed', '/');
  if (policy !== undefined) reply.header('content-security-policy', policy);
  reply.header('cache-control', file.startsWith('_next/static/') ? IMMUTABLE : REVALIDATE);
  return reply.sendFile(file);
};

const sendNote = (reply: FastifyReply): FastifyReply =>
  reply
    .type('text/plain; charset=utf-8')
    .header('cache-control', REVALIDATE)
    .send('This is the Quorate API. The dashboard is not included in this installation.\n');

const withoutDashboard = (fastify: FastifyInstance): Dashboard => {
  fastify.route({ method: ['GET', 'HEAD'], url: '/', handler: async (_request, reply) => sendNote(reply) });
  return { sendNotFound: () => false };
};

/** All files below the directory, with "/" between names; without the compressed twins. Empty when it does not exist. */
const listFiles = async (directory: string): Promise<readonly string[]> => {
  const entries = await readdir(directory, { recursive: true, withFileTypes: true }).catch(
    (error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') return [];
      throw error;
    },
  );
  return entries
    .filter((entry) => entry.isFile() && !COMPRESSED.test(entry.name))
    .map((entry) => path.relative(directory, path.join(entry.parentPath, entry.name)).split(path.sep).join('/'))
    .sort();
};

/** Addresses of a file, without the first "/": pages lose ".html", an index stands for its directory. */
const addressesOf = (file: string): readonly string[] => {
  if (!file.endsWith('.html')) return [file];
  const page = file.slice(0, -'.html'.length);
  if (page === 'index') return ['', file];
  return [page.endsWith('/index') ? page.slice(0, -'index'.length) : page, file];
};

type Pages = { readonly directory: string; readonly files: readonly string[]; readonly isTls: boolean };

const readPolicies = async ({ directory, files, isTls }: Pages): Promise<ReadonlyMap<string, string>> => {
  const pages = files.filter((file) => file.endsWith('.html'));
  return new Map(
    await Promise.all(
      pages.map(
        async (page) =>
          [page, contentSecurityPolicy(await readFile(path.join(directory, page), 'utf8'), isTls)] as const,
      ),
    ),
  );
};

/** The policy of one page: its own files, the inline scripts it came with, by their SHA-256, and whatever replicas it may have to call. */
export const contentSecurityPolicy = (html: string, isTls: boolean): string => {
  const hashes = [...html.matchAll(INLINE_SCRIPT)].map(
    (match) =>
      `'sha256-${createHash('sha256')
        .update(match[1] ?? '')
        .digest('base64')}'`,
  );
  return [
    "default-src 'none'",
    // `blob:`: files of the page that its own code fetched from another replica when this one was silent. No markup can make such an address.
    ["script-src 'self' blob:", ...new Set(hashes)].join(' '),
    "style-src 'self'",
    "img-src 'self' data:",
    "font-src 'self'",
    // Not a list of the replicas: the page must also reach those that joined after it was loaded, and after a cache kept it.
    `${OWN_ORIGIN} https: wss:${isTls ? '' : ' http: ws:'}`,
    "manifest-src 'self'",
    "worker-src 'self'",
    "base-uri 'none'",
    "form-action 'self'",
    "frame-ancestors 'none'",
  ].join('; ');
};
