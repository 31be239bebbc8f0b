/** Captures one screenshot of the dashboard as a WebP image. */
import type { Page } from '@playwright/test';
import { readPassword } from '../harness/administrator';
import { repoRoot } from '../harness/paths';
import type { Screenshot } from './catalog';
import type { DemoCluster } from './demo-cluster';

const WIDTH = 1280;
const DEFAULT_HEIGHT = 860;
const WEBP_QUALITY = 75;
/** Charts and dialogs have no signal for "finished drawing", so each capture waits this long. */
const SETTLE_MS = 1_500;
const LOADING_PLACEHOLDER = 'div[aria-hidden][class*="bg-raised"][class*="animate-pulse"], main[aria-busy="true"]';

/**
 * Opens the screenshot's page and returns the image. If a dialog is open, the image shows only the dialog.
 *
 * @param page - A page that is signed in to the first replica.
 * @throws If the page shows a secret or the path of the checkout.
 */
export const capture = async (page: Page, screenshot: Screenshot, demo: DemoCluster): Promise<Buffer> => {
  const replica = demo.cluster.replica(0);
  const path = typeof screenshot.path === 'string' ? screenshot.path : screenshot.path(demo);
  await page.setViewportSize({ width: WIDTH, height: screenshot.height ?? DEFAULT_HEIGHT });
  await page.goto(replica.publicUrl + path);
  await page.locator('main h1').waitFor();
  await screenshot.prepare?.(page, demo);
  await page.mouse.move(0, 0);
  await page.waitForTimeout(SETTLE_MS);
  await page.locator(LOADING_PLACEHOLDER).first().waitFor({ state: 'detached' });

  const text = (await page.locator('body').textContent()) ?? '';
  const forbidden = {
    'the path of the checkout': repoRoot(),
    'the password': readPassword(replica),
    'the API token': demo.cluster.adminToken(),
  };
  for (const [description, value] of Object.entries(forbidden)) {
    if (text.includes(value)) throw new Error(`the page shows ${description}`);
  }

  const clip = await findArea(page, screenshot);
  // Playwright's own screenshot API supports only PNG and JPEG.
  const devTools = await page.context().newCDPSession(page);
  const { data } = await devTools.send('Page.captureScreenshot', {
    format: 'webp',
    quality: WEBP_QUALITY,
    ...(clip && { clip }),
  });
  await devTools.detach();
  return Buffer.from(data, 'base64');
};

/** Returns the position of the region or the open dialog relative to the document, or null if there is neither. */
const findArea = async (page: Page, { region }: Screenshot) => {
  const dialog = page.getByRole('dialog').or(page.getByRole('alertdialog'));
  if (region === undefined && (await dialog.count()) === 0) return null;
  const area = region === undefined ? dialog : page.getByRole('region', { name: region, exact: true });
  if (region !== undefined) await area.scrollIntoViewIfNeeded();
  return area.evaluate((element) => {
    const { x, y, width, height } = element.getBoundingClientRect();
    return { x: x + window.scrollX, y: y + window.scrollY, width, height, scale: 1 };
  });
};
