/** An error that the user of the lab can fix, such as an invalid option. It is printed without a stack trace. */
export class LabError extends Error {
  override readonly name = 'LabError';
}
