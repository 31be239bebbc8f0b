import { QUORATE_VERSION } from '@quorate/core/version';
import type { NextConfig } from 'next';

/**
 * A static export: every daemon serves the files itself, so that the page lives exactly as long as its replica.
 * Consequences: no dynamic route segments, no rewrites, no server code. Types are checked by `tsc` over the workspace, not again here.
 */
const config: NextConfig = {
  output: 'export',
  reactStrictMode: true,
  transpilePackages: ['@quorate/client', '@quorate/core'],
  // The Content-Security-Policy forbids zod's just-in-time compiler.
  turbopack: { resolveAlias: { zod: './src/lib/zod-jitless.ts' } },
  typescript: { ignoreBuildErrors: true },
  // One source makes one export, byte for byte; a random id would change every page and every policy hash with each build.
  generateBuildId: () => QUORATE_VERSION,
  experimental: {
    // Every address loads the same shell. Few large files compress better than many small ones.
    turbopackChunking: { minChunkSize: 2_000_000, maxChunkCountPerGroup: 3 },
    // What is built for a server runs once, to write the pages, and is thrown away.
    serverMinification: false,
    turbopackSourceMaps: false,
    // Writing it is a seventh of a first build.
    turbopackFileSystemCacheForBuild: false,
  },
};

/** `npm run dev` sets this variable to the URL of the replica that serves the API. */
const devApiUrl = process.env['DEV_API_URL'];

/** The development server forwards every request that is not for a page or a file to the replica. */
const devConfig: NextConfig = {
  ...config,
  output: undefined,
  // Compression would buffer the event streams.
  compress: false,
  // Next.js would otherwise write an AGENTS.md file into the checkout.
  agentRules: false,
  rewrites: async () => ({ fallback: [{ source: '/:path*', destination: `${devApiUrl}/:path*` }] }),
};

export default devApiUrl === undefined ? config : devConfig;
