/** How the executables are bundled, and what of their packages is left out or put off, so that an idle daemon does not hold it in memory. */

import { readFile } from 'node:fs/promises';
import { gzipSync } from 'node:zlib';
import { build as bundle } from 'esbuild';
import { parseSync, Visitor } from 'oxc-parser';
import { smallProgramsForEsbuild } from './small-programs.mjs';

/** zod brings its messages in fifty languages; ours are in one. */
const englishOnly = {
  name: 'english-only',
  setup(build) {
    build.onLoad({ filter: /[\\/]zod[\\/]v4[\\/]locales[\\/]index\.js$/ }, () => ({ contents: "export { default as en } from './en.js';\n", loader: 'js' }));
  },
};

/**
 * A schema of zod takes more than a kilobyte and never changes, and half of ours are the same few: `z.string()`, `z.number().int().min(1).nullable()`. While
 * modules are evaluated, the same call gives the schema that was made before. Nor does a schema keep a bound copy of each method that made another of it, or
 * what it would need for a value that holds itself: all that is parsed here was JSON, of bounded depth.
 */
const sharedSchemas = {
  name: 'shared-schemas',
  setup(build) {
    rewrite(build, /[\\/]zod[\\/]v4[\\/]core[\\/]util\.js$/, (text) =>
      replaceIn(text, 'own(this, key, fn.bind(this))', `/parse/i.test(key) ? $& : MAKERS.includes(key) ? sameAgain(fn, this) : fn.bind(this)`).concat(`
        const MAKERS = ['int', 'positive', 'nonnegative', 'min', 'max', 'regex', 'nullable', 'optional', 'default'];
        let made = null;
        export const sameAgain = (make, self) => (...given) => {
          if (made === null) setImmediate(() => { made = null; }).unref();
          const calls = [make, self, ...given].reduce((known, step) => known.get(step) ?? known.set(step, new Map()).get(step), (made ??= new Map()));
          return (calls.schema ??= make.apply(self, given));
        };`),
    );
    rewrite(build, /[\\/]zod[\\/]v4[\\/]classic[\\/]schemas\.js$/, (text) =>
      ['array', 'boolean', 'literal', 'never', 'number', 'string', 'unknown'].reduce(
        (before, name) => replaceIn(before, `export function ${name}(`, `export const ${name} = util.sameAgain(${name}Anew);\nfunction ${name}Anew(`),
        replaceIn(text, 'core.config({ memoizer: core.memoizer() });', ';'),
      ),
    );
  },
};

/** zod generates code for a schema of objects when that first parses one. Most parse a few in the life of a daemon: it is worth a megabyte to wait for more. */
const generatedLate = {
  name: 'generated-late',
  setup: (build) =>
    rewrite(build, /[\\/]zod[\\/]v4[\\/]core[\\/]schemas\.js$/, (text) =>
      replaceIn(replaceIn(text, 'let fastpass;', 'let fastpass, uses = 0;'), 'if (jit && fastEnabled && ', '$&(fastpass || ++uses > 32) && '),
    ),
};

/**
 * What is alike for hundreds is kept once: the names of the traits of each kind of schema, and the functions that the router would compile for the names in a path,
 * for each piece of one, and for constraints, which no route has.
 */
const keptOnce = {
  name: 'kept-once',
  setup(build) {
    const change = (filter, old, instead) => rewrite(build, filter, (text) => replaceIn(text, old, instead));
    change(/[\\/]zod[\\/]v4[\\/]core[\\/]core\.js$/, 'const deferred = inst._zod.deferred;', 'inst._zod.traits = init.traits ??= inst._zod.traits; $&');
    change(/[\\/]find-my-way[\\/]lib[\\/]node\.js$/, 'prefix.length >= LONG_PREFIX_MIN_LENGTH', 'true');
    rewrite(build, /[\\/]find-my-way[\\/]lib[\\/]handler-storage\.js$/, (text) =>
      replaceIn(
        replaceIn(text, 'this._compileCreateParamsObject(params)', '((HandlerStorage.compiled ??= new NullObject())[JSON.stringify(params)] ??= $&)'),
        'if (!isMergedTree) {',
        'if (!isMergedTree && this.constraints.length > 0) {',
      ),
    );
  },
};

/** Whether its plugins fit its version Fastify asks at each start. All are pinned, and the tests start them unbundled. */
const pinnedPlugins = {
  name: 'pinned-plugins',
  setup: (build) =>
    rewrite(build, /[\\/]fastify[\\/]lib[\\/]plugin-utils\.js$/, (text) =>
      replaceIn(replaceIn(text, "require('semver')", 'null'), 'if (meta?.fastify == null) return', 'return'),
    ),
};

/**
 * tRPC is published for engines without object spread: in its place stands a helper that defines field after field, an eighth of all that a call costs. Where
 * each middleware is given its copy of the call and of the context, the language does it again.
 */
const nativeSpread = {
  name: 'native-spread',
  setup(build) {
    let isDone = false;
    rewrite(build, /[\\/]@trpc[\\/]server[\\/]dist[\\/]initTRPC-[\w-]+\.mjs$/, (text) => {
      isDone = true;
      return [
        ['middleware(_objectSpread2(_objectSpread2({}, opts), {}, {', `middleware(({ ${fieldsOfCall('ctx', 'getRawInput')}`],
        ['_def, _objectSpread2(_objectSpread2({}, opts), {}, {', `_def, ({ ${fieldsOfCall()}`],
        ['_objectSpread2(_objectSpread2({}, opts.ctx), nextOpts.ctx)', '{ ...opts.ctx, ...nextOpts.ctx }'],
        ['_objectSpread2(_objectSpread2({}, result), {}, { data })', '{ ...result, data }'],
      ].reduce((before, [old, instead]) => replaceIn(before, old, instead), text);
    });
    let isUsed = false;
    build.onLoad({ filter: /[\\/]@trpc[\\/]server[\\/]dist[\\/]index\.mjs$/ }, () => {
      isUsed = true;
    });
    build.onEnd(() => (isUsed && !isDone ? { errors: [{ text: 'this version of tRPC has no file initTRPC-*.mjs: see bundle-options.mjs' }] } : null));
  },
};

/** What stays the same from one middleware to the next (`ProcedureCallOptions`), and more. */
const fieldsOfCall = (...more) => ['path', 'type', 'signal', 'batchIndex', ...more].map((name) => `${name}: opts.${name},`).join(' ');

/**
 * In the V8 of Node 20 each object that `{ ...one, more }` makes has a hidden class of its own: that takes 3.5 µs instead of 0.3, and no code that meets such
 * objects stays optimized. A literal that does not begin with the spread shares its class, and to name the prototype that it has anyway changes nothing else.
 * Last of the plugins: it takes the files that no other one has.
 */
const sharedShapes = {
  name: 'shared-shapes',
  setup: (build) => rewrite(build, /\.(?:[cm]?js|ts)$/, (text) => text),
};

const withSharedShapes = (path, text) => {
  if (!/\{\s*\.\.\./.test(text)) return text;
  const places = [];
  const note = ({ start, properties }) => {
    if (properties.length > 1 && properties[0].type === 'SpreadElement' && !properties.some(({ key }) => (key?.name ?? key?.value) === '__proto__'))
      places.push(start + 1);
  };
  new Visitor({ ObjectExpression: note }).visit(parseSync(path, text).program);
  return places.toSorted((one, other) => other - one).reduce((before, at) => `${before.slice(0, at)}__proto__:Object.prototype,${before.slice(at)}`, text);
};

const rewrite = (build, filter, change) =>
  build.onLoad({ filter, namespace: 'file' }, async ({ path }) => ({
    contents: withSharedShapes(path, change(await readFile(path, 'utf8'))),
    loader: path.endsWith('.ts') ? 'ts' : 'js',
  }));

const replaceIn = (text, old, instead) => {
  if (!text.includes(old)) throw new Error(`this version of a package has no "${old}": see bundle-options.mjs`);
  return text.replace(old, instead);
};

/**
 * Evaluates a package when one of its parts is first used, not when the daemon starts. For CommonJS packages of which we use nothing but the default
 * import, and that only inside functions. The code stays in the one file: a daemon whose files are replaced under it finds it nevertheless.
 */
const evaluateLate = (names) => ({
  name: 'evaluate-late',
  setup(build) {
    build.onResolve({ filter: anyOf(names) }, ({ path, kind }) => (kind === 'import-statement' ? { path, namespace: 'evaluate-late' } : undefined));
    build.onLoad({ filter: /.*/, namespace: 'evaluate-late' }, ({ path }) => ({
      contents: `export default new Proxy({}, { get: (_target, part) => require(${JSON.stringify(path)})[part] });\n`,
      loader: 'js',
      resolveDir: import.meta.dirname,
    }));
  },
});

/** Puts a note in the place of a package whose functions are never reached: what it makes, and what is taken from it, throws when it is called. */
const neverCalled = (names) => ({
  name: 'never-called',
  setup(build) {
    build.onResolve({ filter: anyOf(names) }, ({ path }) => ({ path, namespace: 'never-called' }));
    build.onLoad({ filter: /.*/, namespace: 'never-called' }, ({ path }) => ({
      contents: `
        const refuse = () => { throw new Error(${JSON.stringify(`${path} is not in this bundle: see bundle-options.mjs`)}); };
        module.exports = new Proxy(() => refuse, { get: () => refuse });`,
      loader: 'js',
    }));
  },
});

/**
 * Keeps a large package in the one file as a compressed text, read when it is first used: for what most daemons never need. Only for packages that are
 * imported dynamically. The parts that are taken from it are named, the rest is left out.
 */
const packed = (packages) => ({
  name: 'packed',
  setup(build) {
    build.onResolve({ filter: anyOf(Object.keys(packages)) }, ({ path, kind }) => (kind === 'dynamic-import' ? { path, namespace: 'packed' } : undefined));
    build.onLoad({ filter: /.*/, namespace: 'packed' }, async ({ path }) => {
      const parts = packages[path].join(', ');
      const { outputFiles } = await bundle({
        ...sizes,
        format: 'cjs',
        // The AWS SDK would tell administrators, in the log, which Node.js its later versions want.
        define: { 'process.env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED': '"true"' },
        // What is evaluated as text has nobody who would resolve an import.
        supported: { 'dynamic-import': false },
        stdin: { contents: `export { ${parts} } from ${JSON.stringify(path)};\n`, resolveDir: import.meta.dirname },
        write: false,
      });
      const text = gzipSync(outputFiles[0].contents, { level: 9 }).toString('base64');
      return {
        contents: `
          import { compileFunction } from 'node:vm';
          import { gunzipSync } from 'node:zlib';
          const source = gunzipSync(Buffer.from(${JSON.stringify(text)}, 'base64')).toString('utf8');
          const made = { exports: {} };
          compileFunction(source, ['module', 'exports', 'require'], { filename: ${JSON.stringify(path)} })(made, made.exports, require);
          export const { ${parts} } = made.exports;`,
        loader: 'js',
      };
    });
  },
});

const anyOf = (names) => new RegExp(`^(?:${names.join('|')})$`);

const sizes = {
  bundle: true,
  platform: 'node',
  target: 'node20',
  format: 'esm',
  // Node keeps the source text in memory: minified, an idle daemon takes about 20 MB less. Stack traces go to the log with file and column.
  minify: true,
  legalComments: 'none',
};

/**
 * Says which Node.js it takes before anything of an older one can fail; 78 is a status after which nobody tries again. CommonJS dependencies inside an ES module
 * bundle still call require().
 */
const banner = `#!/usr/bin/env node
import { createRequire as __createRequire } from 'node:module';
const [__major, __minor] = process.versions.node.split('.').map(Number);
if (__major < 20 || (__major === 20 && __minor < 19)) {
  process.stderr.write('error: Quorate requires Node.js 20.19 or newer, but this is ' + process.versions.node + ' at ' + process.execPath + '\\n');
  process.exit(78);
}
const require = __createRequire(import.meta.url);`;

export const bundleOptions = {
  ...sizes,
  plugins: [
    englishOnly,
    sharedSchemas,
    generatedLate,
    keptOnce,
    pinnedPlugins,
    nativeSpread,
    smallProgramsForEsbuild,
    // Makes certificates: once at the first start, then when a leaf is renewed or a replica joins.
    evaluateLate(['node-forge']),
    packed({
      // Consoles of machines.
      ws: ['WebSocket', 'WebSocketServer'],
      // Alerts by mail.
      nodemailer: ['createTransport'],
      // Copies in an object store: 0.6 MB of code for replicas that have one.
      '@aws-sdk/client-s3': [
        'AbortMultipartUploadCommand',
        'CompleteMultipartUploadCommand',
        'CreateMultipartUploadCommand',
        'DeleteObjectCommand',
        'GetObjectCommand',
        'HeadObjectCommand',
        'ListMultipartUploadsCommand',
        'ListObjectsV2Command',
        'PutObjectCommand',
        'S3Client',
        'UploadPartCommand',
      ],
    }),
    neverCalled([
      // JSON schemas of routes: ours have none, zod stands at the border.
      '@fastify/ajv-compiler',
      '@fastify/fast-json-stringify-compiler',
      // Lists files for routes made of patterns; the dashboard serves the files that it listed itself.
      'glob',
      // Who built an authenticator: no passkey is asked that, and one that shows certificates all the same is refused.
      '@peculiar/x509',
      '@peculiar/asn1-x509-post-quantum',
      'reflect-metadata',
      '.*/defaultRootCerts/.*',
      '.*/(?:verifyAttestation(?:Android\\w+|Apple|FIDOU2F|TPM|WithMetadata)|verifyMDSBlob|metadataService)\\.js',
      '.*/(?:convertX509PublicKeyToCOSE|getCertificateInfo|validateCertificatePath|validateExtFIDOGenCEAAGUID)\\.js',
    ]),
    sharedShapes,
  ],
  banner: { js: banner },
};
