/** The esbuild options for `quorated` and `quorate`. Dependencies are bundled without changes to their source. */

import { gzipSync } from 'node:zlib';
import { build as bundle } from 'esbuild';
import { smallProgramsForEsbuild } from './small-programs.mjs';

/**
 * Returns a plugin that embeds large packages in compressed form and loads each one on first use. Node.js keeps a
 * bundle's source text in memory, and most daemons never use these packages.
 *
 * @param {Record<string, string[]>} packages The exports to keep, by package name. Only dynamic imports are affected.
 */
const packed = (packages) => ({
  name: 'packed',
  setup(build) {
    build.onResolve({ filter: anyOf(Object.keys(packages)) }, ({ path, kind }) =>
      kind === 'dynamic-import' ? { path, namespace: 'packed' } : undefined,
    );
    build.onLoad({ filter: /.*/, namespace: 'packed' }, async ({ path }) => {
      const parts = packages[path].join(', ');
      const { outputFiles } = await bundle({
        ...sizes,
        format: 'cjs',
        // This documented setting of the AWS SDK keeps its multi-line Node.js version notice out of the JSON log.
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
    smallProgramsForEsbuild,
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
  ],
  banner: { js: banner },
};
