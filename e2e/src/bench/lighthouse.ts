/**
 * Lighthouse, desktop: the signed-out page, and the overview of somebody who is signed in (cookie and storage of a sign-in by name and password). Under a
 * name that ends in .localhost: Lighthouse takes other loopback addresses for a network and asks for TLS.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { chromium } from '@playwright/test';
import { z } from 'zod';
import { CHROMIUM_FLAGS } from '../harness/browser';
import { childEnv } from '../harness/paths';
import { expectSuccess, runCommand } from '../harness/run-command';
import { createSignInPage } from '../pages/sign-in-page';
import { signIn, withBenchPage } from './bench-browser';
import type { BenchContext, BenchPart, Figure } from './part';
import { median } from './stats';

/** npm fetches it when it is measured with: its 170 packages are a quarter of what a checkout would install, and nothing else wants them. */
const LIGHTHOUSE = 'lighthouse@12.8.2';
const LIMIT = 95;
const MOST_ROUNDS = 3;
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

export const lighthousePart: BenchPart = {
  name: 'lighthouse',
  run: (context) =>
    withBenchPage(context, 'Lighthouse', async ({ cluster, executablePath }) => {
      const { address } = cluster.replica(0);
      const home = mkdtempSync(path.join(tmpdir(), 'quorate-lighthouse-'));
      const port = await freePort();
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
        const signedOut = await audit(context, { url, port, what: 'signed out', isSignedIn: false });
        await signIn(page, { cluster, at: url });
        await page.goto('about:blank');
        return [...signedOut, ...(await audit(context, { url, port, what: 'overview', isSignedIn: true }))];
      } finally {
        await browser.close();
        rmSync(home, { recursive: true, force: true });
      }
    }),
};

const freePort = (): Promise<number> =>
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
  asked: { url: string; port: number; what: string; isSignedIn: boolean },
): Promise<readonly Figure[]> => {
  const runs: Scores[] = [];
  const rounds = Math.min(context.rounds, MOST_ROUNDS);
  for (let round = 1; round <= rounds; round += 1) {
    runs.push(await runLighthouse(context, asked));
    context.say(
      `lighthouse, ${asked.what}, ${round}/${rounds}: ${CATEGORIES.map((name) => `${name} ${runs.at(-1)?.[name]}`).join(', ')}`,
    );
  }
  return CATEGORIES.map((name) => {
    const score = median(runs.map((run) => run[name]));
    return {
      what: `Lighthouse (desktop), ${asked.what}: ${name.replace('-', ' ')}, median of ${rounds}`,
      measured: String(score),
      against: `≥ ${LIMIT}`,
      verdict: score >= LIMIT ? 'met' : 'missed',
    };
  });
};

const runLighthouse = async (
  context: BenchContext,
  { url, port, isSignedIn }: { readonly url: string; readonly port: number; readonly isSignedIn: boolean },
): Promise<Scores> => {
  const look = async () => {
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
    // It ends with a failure after a report that tells of one.
    if (!result.stdout.startsWith('{')) expectSuccess('Lighthouse', result);
    return ReportSchema.parse(JSON.parse(result.stdout));
  };
  const first = await look();
  // It misses the beginning of a trace now and then, and says itself to run it again.
  const lhr = first.runtimeError === undefined ? first : await look();
  const requested = JSON.stringify(lhr.audits['network-requests']?.details ?? {});
  if (requested.includes('/trpc/cluster.watch') !== isSignedIn)
    throw new Error('Lighthouse looked at another page than it was to');
  if (lhr.runtimeError) throw new Error(`Lighthouse failed: ${lhr.runtimeError.message}`);
  const scoreOf = (name: Category) => Math.round((lhr.categories[name]?.score ?? 0) * 100);
  for (const name of CATEGORIES) {
    if (scoreOf(name) >= LIMIT) continue;
    const lost = (lhr.categories[name]?.auditRefs ?? []).filter(
      ({ id, weight }) => weight > 0 && (lhr.audits[id]?.score ?? 1) < 0.9,
    );
    context.say(
      `  ${name} lost: ${lost.map(({ id }) => `${id} (${lhr.audits[id]?.displayValue ?? lhr.audits[id]?.score})`).join(', ')}`,
    );
  }
  return {
    performance: scoreOf('performance'),
    accessibility: scoreOf('accessibility'),
    'best-practices': scoreOf('best-practices'),
  };
};
