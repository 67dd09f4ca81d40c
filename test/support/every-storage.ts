/** `npm test` proves each thing on one storage, and `npm run test:full` repeats it on the others. */
export const isEveryStorage = process.env['ROBUST_EVERY_STORAGE'] === '1'
