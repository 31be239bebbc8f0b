/**
 * The "lighthouse" benchmark runs Lighthouse's desktop audit on the sign-in page, and on the Overview page after a
 * password sign-in.
 *
 * It uses a `.localhost` host name, because Lighthouse treats other loopback addresses as remote and expects TLS.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { chromium } from '@playwright/test';
import * as z from 'zod';
import { CHROMIUM_FLAGS } from '../harness/browser';
import { childEnv } from '../harness/paths';
import { expectSuccess, runCommand } from '../harness/run-command';
import { createSignInPage } from '../pages/sign-in-page';
import { signIn, withBenchPage } from './bench-browser';
import type { BenchContext, Benchmark, ResultRow } from './benchmark';
import { median } from './stats';

/**
 * npm downloads Lighthouse on demand. Its 170 packages would be a quarter of a checkout's dependencies, and nothing
 * else needs them.
 */
const LIGHTHOUSE = 'lighthouse@12.8.2';
const MIN_SCORE = 95;
const MAX_ROUNDS = 3;
const HOST = 'quorate.localhost';
const CATEGORIES = ['performance', 'accessibility', 'best-practices'] as const;
type Category = (typeof CATEGORIES)[number];
type Scores = Readonly<Record<Category, number>>;

const ReportSchema = z.object({
  runtimeError: z.object({ message: z.string() }).optional(),
  audits: z.record(
    z.string(),
    z.object({ score: z.number().nullable(), displayValue: z.string().optional(), details: z.unknown().optional() }),
  ),
  categories: z.record(
    z.string(),
    z.object({ score: z.number().nullable(), auditRefs: z.array(z.object({ id: z.string(), weight: z.number() })) }),
  ),
});

export const lighthouseBenchmark: Benchmark = {
  name: 'lighthouse',
  run: (context) =>
    withBenchPage(context, 'Lighthouse', async ({ cluster, executablePath }) => {
      const { address } = cluster.replica(0);
      const home = mkdtempSync(path.join(tmpdir(), 'quorate-lighthouse-'));
      const port = await findFreePort();
      const args = [
        ...CHROMIUM_FLAGS,
        `--remote-debugging-port=${port}`,
        `--host-resolver-rules=MAP ${HOST} ${address.host}`,
      ];
      const env = { ...process.env, HOME: home } as Record<string, string>;
      const browser = await chromium.launchPersistentContext(path.join(home, 'profile'), {
        executablePath,
        headless: true,
        args,
        env,
      });
      try {
        const url = `http://${HOST}:${address.publicPort}/`;
        const page = await browser.newPage();
        await page.goto(url);
        await createSignInPage(page).heading.waitFor();
        const signedOut = await audit(context, { url, port, pageName: 'signed out', isSignedIn: false });
        await signIn(page, { cluster, at: url });
        await page.goto('about:blank');
        return [...signedOut, ...(await audit(context, { url, port, pageName: 'overview', isSignedIn: true }))];
      } finally {
        await browser.close();
        rmSync(home, { recursive: true, force: true });
      }
    }),
};

const findFreePort = (): Promise<number> =>
  new Promise((resolve, reject) => {
    const server = createServer();
    server.once('error', reject);
    server.listen(0, '127.0.0.1', () => {
      const address = server.address();
      server.close(() => resolve(typeof address === 'object' && address !== null ? address.port : 0));
    });
  });

const audit = async (
  context: BenchContext,
  options: { url: string; port: number; pageName: string; isSignedIn: boolean },
): Promise<readonly ResultRow[]> => {
  const runs: Scores[] = [];
  const rounds = Math.min(context.rounds, MAX_ROUNDS);
  for (let round = 1; round <= rounds; round += 1) {
    runs.push(await runLighthouse(context, options));
    context.log(
      `lighthouse, ${options.pageName}, ${round}/${rounds}: ${CATEGORIES.map((name) => `${name} ${runs.at(-1)?.[name]}`).join(', ')}`,
    );
  }
  return CATEGORIES.map((name) => {
    const score = median(runs.map((run) => run[name]));
    return {
      label: `Lighthouse (desktop), ${options.pageName}: ${name.replace('-', ' ')}, median of ${rounds}`,
      measured: String(score),
      comparison: `≥ ${MIN_SCORE}`,
      verdict: score >= MIN_SCORE ? 'met' : 'missed',
    };
  });
};

const runLighthouse = async (
  context: BenchContext,
  { url, port, isSignedIn }: { readonly url: string; readonly port: number; readonly isSignedIn: boolean },
): Promise<Scores> => {
  const runOnce = async () => {
    const flags = [
      `--port=${port}`,
      '--preset=desktop',
      `--only-categories=${CATEGORIES.join(',')}`,
      '--disable-storage-reset',
      '--no-enable-error-reporting',
    ];
    const command = [
      'npm',
      'exec',
      '--yes',
      `--package=${LIGHTHOUSE}`,
      '--',
      'lighthouse',
      url,
      ...flags,
      '--output=json',
      '--quiet',
    ];
    const result = await runCommand(command, { env: childEnv(), timeoutMs: 300_000 });
    // Lighthouse exits with an error if its report contains a runtime error, so fail here only if there is no report.
    if (!result.stdout.startsWith('{')) expectSuccess('Lighthouse', result);
    return ReportSchema.parse(JSON.parse(result.stdout));
  };
  const first = await runOnce();
  // Lighthouse occasionally misses the start of a trace, and recommends a retry in that case.
  const report = first.runtimeError === undefined ? first : await runOnce();
  const requested = JSON.stringify(report.audits['network-requests']?.details ?? {});
  if (requested.includes('safety.get') !== isSignedIn) throw new Error('Lighthouse audited the wrong page');
  if (report.runtimeError) throw new Error(`Lighthouse failed: ${report.runtimeError.message}`);
  const getScore = (name: Category) => Math.round((report.categories[name]?.score ?? 0) * 100);
  for (const name of CATEGORIES) {
    if (getScore(name) >= MIN_SCORE) continue;
    const failedAudits = (report.categories[name]?.auditRefs ?? []).filter(
      ({ id, weight }) => weight > 0 && (report.audits[id]?.score ?? 1) < 0.9,
    );
    context.log(
      `  ${name} failed these audits: ${failedAudits.map(({ id }) => `${id} (${report.audits[id]?.displayValue ?? report.audits[id]?.score})`).join(', ')}`,
    );
  }
  return {
    performance: getScore('performance'),
    accessibility: getScore('accessibility'),
    'best-practices': getScore('best-practices'),
  };
};
