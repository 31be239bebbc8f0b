import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import type { Page } from '@playwright/test';
import type { AxeResults, RunOptions } from 'axe-core';
import { expect } from 'vitest';

/** Of WCAG 2.2 AA, and of axe's best practices. */
const RULES = ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa', 'wcag22aa', 'best-practice'];
/** What another colour scheme can change, and what another width cannot: half of axe's work. */
const OF_COLOURS = ['color-contrast', 'link-in-text-block'];
const OPTIONS: Readonly<Record<Part, RunOptions>> = {
  all: { runOnly: { type: 'tag', values: RULES } },
  colours: { runOnly: { type: 'rule', values: OF_COLOURS } },
  layout: {
    runOnly: { type: 'tag', values: RULES },
    rules: Object.fromEntries(OF_COLOURS.map((id) => [id, { enabled: false }])),
  },
};
const source = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');

type Part = 'all' | 'colours' | 'layout';
type Checked = {
  readonly axe?: { readonly run: (context: Document | Element, options: RunOptions) => Promise<AxeResults> };
};

/**
 * Fails with every finding of axe. The page has no frames, so axe runs in it directly and is brought in once for each document: a tenth of the time
 * that `@axe-core/playwright` takes, which opens a page of its own for every answer. Of a page under an open dialog only the dialog is looked at.
 */
export const expectAccessible = async (page: Page, part: Part = 'all'): Promise<void> => {
  if (!(await page.evaluate(() => 'axe' in window))) await page.evaluate(source);
  const findings = await page.evaluate(async (options) => {
    // What is fading has too little contrast for a moment; what was just changed, as the colour scheme, begins to fade a frame or two later.
    for (let stillFrames = 0; stillFrames < 3; stillFrames += 1) {
      await new Promise(requestAnimationFrame);
      const moving = document
        .getAnimations()
        .filter(({ effect, playState }) => playState === 'running' && effect?.getComputedTiming().endTime !== Infinity);
      if (moving.length > 0) stillFrames = 0;
      await Promise.allSettled(moving.map(({ finished }) => finished));
    }
    // The menu of the account is a dialog too, and is there while it is closed.
    const onTop = [...document.querySelectorAll('[role="dialog"], [role="alertdialog"]')].findLast((element) =>
      element.checkVisibility(),
    );
    const results = await (window as Checked).axe?.run(onTop ?? document, { ...options, resultTypes: ['violations'] });
    if (!results?.passes.length) return ['axe found nothing to look at'];
    return results.violations.map(({ id, nodes }) => `${id}: ${nodes.map((node) => node.html).join(' | ')}`);
  }, OPTIONS[part]);
  expect(findings).toEqual([]);
};
