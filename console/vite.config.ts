import { defineConfig } from 'vite'

// The console is plain files that brokers serve from memory. `npx vite console` shows it while it changes: the answers come
// from the first broker of `robust cluster up`.
export default defineConfig({
  root: import.meta.dirname,
  publicDir: 'app/public',
  build: {
    outDir: 'dist/site',
    emptyOutDir: true,
    // No picture or style inside of another file: the page's policy forbids it.
    assetsInlineLimit: 0,
    modulePreload: { polyfill: false },
    // One script: a part that is fetched later could be missing once the broker is gone or upgraded.
    rolldownOptions: { output: { codeSplitting: false } },
    reportCompressedSize: false,
  },
  server: { proxy: { '/api': 'http://localhost:8080' } },
})
