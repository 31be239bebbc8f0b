import { afterAll, describe, it } from 'vitest';
import type { RunnableTopic, ScenarioEnvironment } from './scenario';

/** Each step of a scenario has its own timeout. The first scenario may also have to build a host image. */
const TIMEOUT_MS = 900_000;

const log = (line: string): void => void process.stderr.write(`${line}\n`);

/** Declares one test for each scenario. The cluster is replaced after a scenario fails or sets `needsNewCluster`. */
export const describeTopic = <Context>(topic: RunnableTopic<Context>): void => {
  describe(topic.title, { timeout: TIMEOUT_MS }, () => {
    let environment: ScenarioEnvironment<Context> | null = null;
    const close = async (hasFailed: boolean): Promise<void> => {
      const closing = environment;
      environment = null;
      await closing?.close({ hasFailed });
    };
    afterAll(() => close(false));

    for (const scenario of topic.scenarios) {
      it(`${scenario.name}: ${scenario.fault}`, async ({ skip, onTestFailed }) => {
        onTestFailed(() => close(true));
        if (environment === null) {
          const skipReason = await topic.findSkipReason();
          if (skipReason !== null) skip(skipReason);
          environment = await topic.createEnvironment(log);
          await environment.start();
          await environment.settle();
        }
        log(`${scenario.name}: ${await scenario.execute(environment.context)}`);
        await (scenario.needsNewCluster ? close(false) : environment.settle());
      });
    }
  });
};
