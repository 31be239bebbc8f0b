// Runs the axe-core accessibility scanner in a page. Browser tests call it for every page and dialog.

import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { expect, type Page } from '@playwright/test';
import type { AxeResults, RunOptions } from 'axe-core';

/** The axe rule tags for WCAG 2.2 AA and for axe's best practices. */
const RULE_TAGS = ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa', 'wcag22aa', 'best-practice'];
/**
 * The rules whose result depends on the color scheme but not on the viewport width. They account for about half of
 * axe's run time.
 */
const COLOR_RULES = ['color-contrast', 'link-in-text-block'];
const AXE_OPTIONS: Readonly<Record<RuleSet, RunOptions>> = {
  all: { runOnly: { type: 'tag', values: RULE_TAGS } },
  colors: { runOnly: { type: 'rule', values: COLOR_RULES } },
  layout: {
    runOnly: { type: 'tag', values: RULE_TAGS },
    rules: Object.fromEntries(COLOR_RULES.map((id) => [id, { enabled: false }])),
  },
};
const axeSource = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');

/** The axe rules to run: all rules, only the color rules, or all except the color rules. */
type RuleSet = 'all' | 'colors' | 'layout';
type WindowWithAxe = {
  readonly axe?: { readonly run: (context: Document | Element, options: RunOptions) => Promise<AxeResults> };
};

/**
 * Asserts that axe finds no violations. If a dialog is open, only the dialog is scanned.
 *
 * The dashboard has no frames, so axe is injected once per document and runs there directly. This takes a tenth of the
 * time of `@axe-core/playwright`, which opens an extra page for every scan.
 */
export const expectAccessible = async (page: Page, ruleSet: RuleSet = 'all'): Promise<void> => {
  if (!(await page.evaluate(() => 'axe' in window))) await page.evaluate(axeSource);
  const violations = await page.evaluate(async (options) => {
    // Wait for three frames without a running animation. A fading element briefly has too little contrast, and a
    // transition starts one or two frames after a change such as a new color scheme.
    for (let idleFrames = 0; idleFrames < 3; idleFrames += 1) {
      await new Promise(requestAnimationFrame);
      const animations = document
        .getAnimations()
        .filter(({ effect, playState }) => playState === 'running' && effect?.getComputedTiming().endTime !== Infinity);
      if (animations.length > 0) idleFrames = 0;
      await Promise.allSettled(animations.map(({ finished }) => finished));
    }
    // The account menu also has the dialog role, and stays in the DOM while it is closed.
    const topDialog = [...document.querySelectorAll('[role="dialog"], [role="alertdialog"]')].findLast((element) =>
      element.checkVisibility(),
    );
    const results = await (window as WindowWithAxe).axe?.run(topDialog ?? document, {
      ...options,
      resultTypes: ['violations'],
    });
    if (!results?.passes.length) return ['axe did not check any elements'];
    return results.violations.map(({ id, nodes }) => `${id}: ${nodes.map((node) => node.html).join(' | ')}`);
  }, AXE_OPTIONS[ruleSet]);
  expect(violations).toEqual([]);
};
