/**
 * Serves the exported dashboard on the public listener. A request path is looked up in an index of the exported files,
 * so path traversal is impossible. Each page gets a content security policy with the hashes of its inline scripts.
 */
import { createHash } from 'node:crypto';
import { readdir, readFile, stat } from 'node:fs/promises';
import path from 'node:path';
import fastifyStatic from '@fastify/static';
import type { FastifyInstance, FastifyReply } from 'fastify';

const IMMUTABLE = 'public, max-age=31536000, immutable';
/** Browsers may cache the file, but must revalidate it by ETag, so that they load new pages after an upgrade. */
const REVALIDATE = 'no-cache';
const INDEX_PAGE = 'index.html';
const NOT_FOUND_PAGE = '404.html';
const COMPRESSED = /\.(br|gz)$/;
const CONNECT_SELF = "connect-src 'self'";
/** The service worker caches the dashboard in the browser. It may fetch only from its own origin. */
const SERVICE_WORKER = 'sw.js';
const WORKER_POLICY = `default-src 'none'; ${CONNECT_SELF}; frame-ancestors 'none'`;
const INLINE_SCRIPT = /<script(?![^>]*\ssrc\s*=)[^>]*>([\s\S]*?)<\/script>/gi;

export type Dashboard = {
  /** Sends the dashboard's 404 page. Returns false, without responding, if there is no such page. */
  readonly sendNotFound: (reply: FastifyReply) => boolean;
};

/**
 * Registers a route that serves the files in `directory`. While the directory is missing or empty, "/" returns a
 * placeholder text. `isTls` is true if the listener itself uses TLS.
 */
export const registerDashboard = async (
  fastify: FastifyInstance,
  { directory, isTls }: { readonly directory: string | null; readonly isTls: boolean },
): Promise<Dashboard> => {
  if (directory === null) return withoutDashboard(fastify);
  const fileIndex = createFileIndex(directory, isTls);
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
      const urlPath = (request.params as { '*': string })['*'];
      const { filesByUrlPath, policies } = await fileIndex.forRequest(urlPath);
      const file = filesByUrlPath.get(urlPath);
      if (file !== undefined) return sendFile(reply, file, policies);
      return urlPath === '' ? sendPlaceholder(reply) : reply.callNotFound();
    },
  });
  return {
    sendNotFound: (reply) => {
      const { policies } = fileIndex.latest();
      if (!policies.has(NOT_FOUND_PAGE)) return false;
      sendFile(reply.code(404), NOT_FOUND_PAGE, policies);
      return true;
    },
  };
};

/** The exported files by URL path, and the content security policy of each HTML file. */
type Contents = {
  readonly filesByUrlPath: ReadonlyMap<string, string>;
  readonly policies: ReadonlyMap<string, string>;
};
type FileIndex = {
  /** Returns the index for a request. The index is rebuilt first if an upgrade or a build has replaced the files. */
  readonly forRequest: (urlPath: string) => Promise<Contents>;
  /** Returns the most recently built index. */
  readonly latest: () => Contents;
};

/**
 * Creates an index that is built on the first request. Building it at startup would take a tenth of the startup time,
 * and most replicas never serve a page.
 */
const createFileIndex = (directory: string, isTls: boolean): FileIndex => {
  const read = async (): Promise<Contents | null> => {
    const files = await listFiles(directory);
    if (!files.includes(INDEX_PAGE)) return null;
    return {
      filesByUrlPath: new Map(files.flatMap((file) => toUrlPaths(file).map((urlPath) => [urlPath, file]))),
      policies: await readPolicies({ directory, files, isTls }),
    };
  };
  let indexedBuildId: string | null = null;
  let reading = Promise.resolve();
  let contents: Contents = { filesByUrlPath: new Map(), policies: new Map() };
  const reload = (): Promise<void> =>
    read().then(
      (found) => {
        contents = found ?? contents;
      },
      (error: unknown) => {
        indexedBuildId = null;
        throw error;
      },
    );
  return {
    latest: () => contents,
    forRequest: async (urlPath) => {
      // A known file that is not a page never changes, because its name contains its hash.
      if (contents.filesByUrlPath.get(urlPath)?.endsWith('.html') === false) return contents;
      const buildId = await readBuildId(directory);
      // Concurrent requests share one rebuild.
      if (buildId !== null && buildId !== indexedBuildId) {
        indexedBuildId = buildId;
        reading = reload();
      }
      await reading;
      return contents;
    },
  };
};

/** Returns a value that changes with each build, or null if `index.html` is missing, as it is during an upgrade. */
const readBuildId = async (directory: string): Promise<string | null> => {
  const found = await stat(path.join(directory, INDEX_PAGE)).catch(() => null);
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

const sendPlaceholder = (reply: FastifyReply): FastifyReply =>
  reply
    .type('text/plain; charset=utf-8')
    .header('cache-control', REVALIDATE)
    .send('This is the Quorate API. The dashboard is not included in this installation.\n');

const withoutDashboard = (fastify: FastifyInstance): Dashboard => {
  fastify.route({ method: ['GET', 'HEAD'], url: '/', handler: async (_request, reply) => sendPlaceholder(reply) });
  return { sendNotFound: () => false };
};

/**
 * Lists all files under the directory as relative paths with "/" separators, except precompressed copies. Returns an
 * empty list if the directory does not exist.
 */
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

/**
 * Returns the URL paths of a file, without the leading "/". A page is also served without ".html", and an index page is
 * also served at its directory.
 */
const toUrlPaths = (file: string): readonly string[] => {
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

/**
 * Builds the content security policy of a page. It allows same-origin files, the page's inline scripts by their SHA-256
 * hashes, and connections to other replicas.
 */
export const contentSecurityPolicy = (html: string, isTls: boolean): string => {
  const hashes = [...html.matchAll(INLINE_SCRIPT)].map(
    (match) =>
      `'sha256-${createHash('sha256')
        .update(match[1] ?? '')
        .digest('base64')}'`,
  );
  return [
    "default-src 'none'",
    // `blob:` allows scripts that the page fetched from another replica while this one was unreachable. Injected markup
    // cannot create a blob URL.
    ["script-src 'self' blob:", ...new Set(hashes)].join(' '),
    "style-src 'self'",
    "img-src 'self' data:",
    "font-src 'self'",
    // The policy does not list the replicas, because a loaded or cached page must also reach replicas that joined
    // later.
    `${CONNECT_SELF} https: wss:${isTls ? '' : ' http: ws:'}`,
    "manifest-src 'self'",
    "worker-src 'self'",
    "base-uri 'none'",
    "form-action 'self'",
    "frame-ancestors 'none'",
  ].join('; ');
};
