import { QUORATE_VERSION } from '@quorate/core/version';
import type { NextConfig } from 'next';

/**
 * The dashboard is a static export that every daemon serves itself, so it needs no separate web server. As a result, it
 * cannot use dynamic route segments, rewrites or server code. The workspace's `tsc` run checks the types, so this build
 * skips them.
 */
const config: NextConfig = {
  output: 'export',
  reactStrictMode: true,
  transpilePackages: ['@quorate/client', '@quorate/core'],
  // The Content-Security-Policy forbids zod's just-in-time compiler.
  turbopack: { resolveAlias: { zod: './src/lib/zod-jitless.ts' } },
  typescript: { ignoreBuildErrors: true },
  // Keep the export reproducible. A random build ID would change every page and every Content-Security-Policy hash in
  // each build.
  generateBuildId: () => QUORATE_VERSION,
  experimental: {
    // Every URL loads the same application shell, and a few large chunks compress better than many small ones.
    turbopackChunking: { minChunkSize: 2_000_000, maxChunkCountPerGroup: 3 },
    // The server bundle runs only once, to render the pages, and is then discarded.
    serverMinification: false,
    turbopackSourceMaps: false,
    // Writing the cache takes a seventh of the time of a clean build.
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
