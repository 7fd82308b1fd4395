package configfile

// A PoolsFile saves pools for restarts where there is no balancer's file. It is the path.
type PoolsFile string

// Pools returns where [File.Save] keeps the pools. Any goroutine may call it.
func (f *File) Pools() PoolsFile { return PoolsFile(f.state.pools.path) }

// Load returns the saved pools by name; nil if there is no file.
func (f PoolsFile) Load() (map[string]SavedPool, error) { return f.state().loadPools() }

// Save replaces the file. It creates the directory.
func (f PoolsFile) Save(pools map[string]SavedPool) error {
	return f.state().save(new(poolEncoder).encode(pools), nil)
}

func (f PoolsFile) state() stateDir { return stateDir{pools: diskFile{path: string(f)}} }
