/** The esbuild options for `quorated` and `quorate`. Dependencies are bundled without changes to their source. */

import { gzipSync } from 'node:zlib';
import { build as bundle } from 'esbuild';
import { smallProgramsForEsbuild } from './small-programs.mjs';

/**
 * Returns a plugin that embeds large packages in compressed form and loads each one on first use. Node.js keeps a
 * bundle's source text in memory, and most daemons never use these packages.
 *
 * @param {Record<string, string[]>[]} groups The exports to keep, by package name. The packages of one group are
 *   embedded together, so they share their code. Only dynamic imports are affected.
 */
const lazyPackagesPlugin = (groups) => ({
  name: 'packed',
  setup(build) {
    const findGroup = (name) => groups.find((group) => name in group);
    build.onResolve({ filter: anyOf(groups.flatMap(Object.keys)) }, ({ path, kind }) =>
      kind === 'dynamic-import' ? { path: Object.keys(findGroup(path))[0], namespace: 'packed' } : undefined,
    );
    build.onLoad({ filter: /.*/, namespace: 'packed' }, async ({ path }) => {
      const group = findGroup(path);
      const exportNames = Object.values(group).flat().join(', ');
      const exports = Object.entries(group).map(([name, names]) => `export { ${names} } from ${JSON.stringify(name)};`);
      const { outputFiles } = await bundle({
        ...baseOptions,
        format: 'cjs',
        // This documented setting of the AWS SDK keeps its multi-line Node.js version notice out of the JSON log.
        define: { 'process.env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED': '"true"' },
        // Code that is compiled from a string has no module loader to resolve a dynamic import.
        supported: { 'dynamic-import': false },
        stdin: {
          contents: exports.join('\n'),
          resolveDir: import.meta.dirname,
        },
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
          export const { ${exportNames} } = made.exports;`,
        loader: 'js',
      };
    });
  },
});

const anyOf = (names) => new RegExp(`^(?:${names.join('|')})$`);

const baseOptions = {
  bundle: true,
  platform: 'node',
  target: 'node20',
  format: 'esm',
  // Node.js keeps the source text in memory, so minifying saves about 20 MB in an idle daemon. Logged stack traces
  // include the column.
  minify: true,
  legalComments: 'none',
};

/**
 * The banner checks the Node.js version before any code can fail on an older one. systemd does not restart the daemon
 * after exit status 78. The banner also defines `require`, which bundled CommonJS dependencies call.
 */
const banner = `#!/usr/bin/env node
import { createRequire as __createRequire } from 'node:module';
const [__major, __minor] = process.versions.node.split('.').map(Number);
if (__major < 20 || (__major === 20 && __minor < 19)) {
  process.stderr.write('error: Quorate requires Node.js 20.19 or newer, but this is ' + process.versions.node + ' at ' + process.execPath + '\\n');
  process.exit(78);
}
const require = __createRequire(import.meta.url);`;

/** The esbuild options for the programs that the daemon embeds. See `small-programs.mjs`. */
export const programOptions = {
  ...baseOptions,
  plugins: [
    lazyPackagesPlugin([
      // Used for VM consoles.
      { ws: ['WebSocket', 'WebSocketServer'] },
      // Used for email alerts.
      { nodemailer: ['createTransport'] },
      // Used for encrypted backups and recovery kits.
      { 'age-encryption': ['Decrypter', 'Encrypter', 'Stanza', 'armor', 'identityToRecipient'] },
      // Used for backups in an object store. This is 0.6 MB of code that other replicas never load.
      {
        '@aws-sdk/client-s3': [
          'AbortMultipartUploadCommand',
          'CompleteMultipartUploadCommand',
          'CopyObjectCommand',
          'CreateMultipartUploadCommand',
          'DeleteObjectCommand',
          'GetBucketVersioningCommand',
          'GetObjectCommand',
          'GetObjectLockConfigurationCommand',
          'GetObjectRetentionCommand',
          'HeadObjectCommand',
          'ListMultipartUploadsCommand',
          'ListObjectsV2Command',
          'ListObjectVersionsCommand',
          'PutObjectCommand',
          'PutObjectRetentionCommand',
          'S3Client',
          'UploadPartCopyCommand',
        ],
        '@aws-sdk/lib-storage': ['Upload'],
      },
    ]),
  ],
};

/** The esbuild options that both executables share. The caller adds the entry points and the output path. */
export const bundleOptions = {
  ...baseOptions,
  plugins: [smallProgramsForEsbuild(programOptions), ...programOptions.plugins],
  banner: { js: banner },
};
