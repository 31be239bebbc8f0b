/**
 * An expected setup failure that the user must fix. `detail` holds the failed tool's output or a command that fixes the
 * problem.
 */
export class SetupProblem extends Error {
  /**
   * @param {string} message
   * @param {{ detail?: string, cause?: unknown }} [options]
   */
  constructor(message, { detail = '', cause } = {}) {
    super(message, { cause });
    this.name = 'SetupProblem';
    this.detail = detail;
  }
}
